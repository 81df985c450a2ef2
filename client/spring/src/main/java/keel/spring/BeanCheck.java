package keel.spring;

import java.util.ArrayList;
import java.util.LinkedHashSet;
import java.util.List;
import java.util.Set;
import java.util.stream.Collectors;
import org.slf4j.Logger;
import org.slf4j.LoggerFactory;
import org.springframework.aop.scope.ScopedProxyUtils;
import org.springframework.beans.factory.config.BeanDefinition;
import org.springframework.beans.factory.config.ConfigurableListableBeanFactory;
import org.springframework.boot.context.properties.bind.Binder;
import org.springframework.boot.context.properties.source.ConfigurationPropertySources;
import org.springframework.context.ConfigurableApplicationContext;
import org.springframework.core.env.AbstractEnvironment;
import org.springframework.core.env.ConfigurableEnvironment;
import org.springframework.core.env.PropertySource;

/**
 * Tries a version on spare copies of the beans, in a spare environment. So the application sees
 * nothing of a version that fails. One thread at a time may use it.
 */
final class BeanCheck {
  private static final Logger LOG = LoggerFactory.getLogger(BeanCheck.class);

  final List<PropertiesBean> propertiesBeans = new ArrayList<>();
  final DryRunBinder dryRun;
  private final List<ValuePoint> valuePoints = new ArrayList<>();
  private final ConfigurableApplicationContext context;

  BeanCheck(ConfigurableApplicationContext context, BeanDefaults defaults) {
    this.context = context;
    dryRun = new DryRunBinder(context);
    ConfigurableListableBeanFactory beans = context.getBeanFactory();
    for (String name : beans.getBeanDefinitionNames()) {
      BeanDefinition definition = beans.getBeanDefinition(name);
      boolean isProxy = beans.containsBeanDefinition(ScopedProxyUtils.getTargetBeanName(name));
      if (isProxy || definition.isAbstract()) {
        continue;
      }
      try {
        PropertiesBean.find(beans, name, defaults).ifPresent(propertiesBeans::add);
        valuePoints.addAll(ValuePoint.findAll(beans, name));
      } catch (RuntimeException | LinkageError e) {
        // A class may refer to an optional library that is missing.
        LOG.debug("Config is not checked against the bean {}", name, e);
      }
    }
  }

  static boolean isOfSpring(Class<?> type) {
    return type.getName().startsWith("org.springframework.");
  }

  /**
   * Throws an IllegalArgumentException if the beans have problems with {@code next}. A problem that
   * they also have with {@code baseline} does not count, unless that is null.
   */
  void check(KeelImport changed, PropertySet next, PropertySet baseline) {
    Set<Problem> problems = findProblems(changed, next);
    if (!problems.isEmpty() && baseline != null) {
      problems.removeAll(findProblems(changed, baseline));
    }
    if (!problems.isEmpty()) {
      throw new IllegalArgumentException(
          problems.stream().map(Problem::reason).sorted().collect(Collectors.joining("; ")));
    }
  }

  private Set<Problem> findProblems(KeelImport changed, PropertySet properties) {
    ConfigurableEnvironment environment = newEnvironment(changed, properties);
    Binder binder = dryRun.newBinder(environment);
    Set<Problem> problems = new LinkedHashSet<>();
    for (PropertiesBean bean : propertiesBeans) {
      // Spring has dozens of such beans, and most configs concern none of them.
      if (!isOfSpring(bean.type()) || properties.hasKeysUnder(bean.prefix())) {
        problems.addAll(bean.findProblems(binder, dryRun));
      }
    }
    var converter = context.getBeanFactory().getTypeConverter();
    valuePoints.forEach(
        point -> point.findProblem(environment, converter).ifPresent(problems::add));
    return problems;
  }

  private ConfigurableEnvironment newEnvironment(KeelImport changed, PropertySet properties) {
    var environment = new AbstractEnvironment() {};
    for (PropertySource<?> source : context.getEnvironment().getPropertySources()) {
      if (!ConfigurationPropertySources.isAttachedConfigurationPropertySource(source)) {
        environment.getPropertySources().addLast(source);
      }
    }
    // The other imports get spare sources too, so that the reads of a dry run are not recorded.
    for (KeelImport each : KeelImport.findAll(context.getEnvironment())) {
      PropertySet version = each == changed ? properties : each.source.get();
      var spare = new KeelPropertySource(each.source.getName(), each, version, new SettingReads());
      for (PropertySource<?> source : List.of(spare, spare.newJsonView())) {
        environment.getPropertySources().replace(source.getName(), source);
      }
    }
    ConfigurationPropertySources.attach(environment);
    return environment;
  }
}
