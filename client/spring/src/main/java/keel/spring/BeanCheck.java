package keel.spring;

import java.util.ArrayList;
import java.util.LinkedHashSet;
import java.util.List;
import java.util.Map;
import java.util.Objects;
import java.util.Optional;
import java.util.Set;
import java.util.TreeSet;
import java.util.stream.Collectors;
import java.util.stream.Stream;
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
  final TrialBinder trial;
  private final List<ValuePoint> valuePoints = new ArrayList<>();
  private final ConfigurableApplicationContext context;

  BeanCheck(ConfigurableApplicationContext context, BeanDefaults defaults) {
    this.context = context;
    trial = new TrialBinder(context);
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

  /** Throws {@link NeedsRestart} if the change concerns a record that some bean would keep. */
  void checkFrozenBeans(KeelImport changed, PropertySet next, PropertySet running) {
    for (PropertiesBean bean : propertiesBeans) {
      Optional<String> frozen = explainFrozen(bean);
      if (frozen.isEmpty()) {
        continue;
      }
      Map<String, String> old = readValues(bean, changed, running);
      Set<String> names = findChanges(old, readValues(bean, changed, next));
      // A value such as ${random.int} differs each time.
      names.removeAll(findChanges(old, readValues(bean, changed, running)));
      if (!names.isEmpty()) {
        throw new NeedsRestart(
            String.join(", ", names) + " cannot change, because " + frozen.get());
      }
    }
  }

  /** Call it when the singletons exist. */
  void warnOfFrozenBeans() {
    for (PropertiesBean bean : propertiesBeans) {
      explainFrozen(bean)
          .ifPresent(
              reason ->
                  LOG.warn(
                      "Keel rejects each change of {} until a restart, because {}",
                      bean.type().getName(),
                      reason));
    }
  }

  /** Returns why a refresh cannot replace an immutable bean everywhere, and the remedy. */
  private Optional<String> explainFrozen(PropertiesBean bean) {
    if (!bean.isImmutable() || isOfSpring(bean.type())) {
      return Optional.empty();
    }
    if (isSingleton(bean.name())) {
      return Optional.of("the refresh scope is off: remove spring.cloud.refresh.enabled=false");
    }
    String holders =
        Stream.of(context.getBeanFactory().getDependentBeans(bean.name()))
            .filter(this::isSingleton)
            .collect(Collectors.joining(" and "));
    String advice =
        "%1$s is injected directly into %2$s: inject ObjectProvider<%1$s> there and call"
            + " getObject() for each use, or add @RefreshScope";
    return holders.isEmpty()
        ? Optional.empty()
        : Optional.of(advice.formatted(bean.type().getSimpleName(), holders));
  }

  private boolean isSingleton(String name) {
    ConfigurableListableBeanFactory beans = context.getBeanFactory();
    return beans.containsBeanDefinition(name) && beans.getMergedBeanDefinition(name).isSingleton();
  }

  private Map<String, String> readValues(
      PropertiesBean bean, KeelImport changed, PropertySet properties) {
    ConfigurableEnvironment environment = newEnvironment(changed, properties);
    return bean.readValues(trial.newBinder(environment), environment);
  }

  private static Set<String> findChanges(Map<String, String> old, Map<String, String> next) {
    Set<String> names = new TreeSet<>(old.keySet());
    names.addAll(next.keySet());
    names.removeIf(name -> Objects.equals(old.get(name), next.get(name)));
    return names;
  }

  private Set<Problem> findProblems(KeelImport changed, PropertySet properties) {
    ConfigurableEnvironment environment = newEnvironment(changed, properties);
    Binder binder = trial.newBinder(environment);
    Set<Problem> problems = new LinkedHashSet<>();
    for (PropertiesBean bean : propertiesBeans) {
      // Spring has dozens of such beans, and most configs concern none of them.
      if (!isOfSpring(bean.type()) || properties.hasKeysUnder(bean.prefix())) {
        problems.addAll(bean.findProblems(binder, trial));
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
    var spare = new KeelPropertySource(changed.source.getName(), changed, properties);
    for (PropertySource<?> source : List.of(spare, spare.newJsonView())) {
      environment.getPropertySources().replace(source.getName(), source);
    }
    ConfigurationPropertySources.attach(environment);
    return environment;
  }
}
