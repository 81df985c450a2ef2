package keel.spring;

import java.beans.PropertyDescriptor;
import java.lang.reflect.Field;
import java.util.Collection;
import java.util.List;
import java.util.Map;
import java.util.Objects;
import java.util.Set;
import org.springframework.aop.framework.AopProxyUtils;
import org.springframework.beans.BeanUtils;
import org.springframework.beans.BeanWrapper;
import org.springframework.beans.BeanWrapperImpl;
import org.springframework.beans.BeansException;
import org.springframework.beans.factory.config.BeanDefinition;
import org.springframework.beans.factory.config.ConfigurableListableBeanFactory;
import org.springframework.boot.context.properties.bind.Binder;
import org.springframework.boot.context.properties.source.ConfigurationPropertyName;
import org.springframework.boot.logging.LoggerGroups;
import org.springframework.cloud.context.environment.EnvironmentChangeEvent;
import org.springframework.cloud.context.scope.refresh.RefreshScope;
import org.springframework.context.ConfigurableApplicationContext;
import org.springframework.util.ReflectionUtils;

/** Brings a version to the environment and the beans. One thread at a time may use it. */
final class Refresher {
  private static final String SCOPE = "refresh";

  private final ConfigurableApplicationContext context;
  private final BeanCheck check;
  private final RestartCheck restartCheck;

  Refresher(ConfigurableApplicationContext context, BeanCheck check, RestartCheck restartCheck) {
    this.context = context;
    this.check = check;
    this.restartCheck = restartCheck;
  }

  /**
   * Spring Cloud cannot rebind a record. In the refresh scope it is created anew, so that an
   * ObjectProvider and the other beans of that scope get the current one.
   */
  static void moveImmutableBeansToScope(ConfigurableListableBeanFactory beans) {
    if (beans.getBeanNamesForType(RefreshScope.class, true, false).length == 0) {
      return;
    }
    for (String name : beans.getBeanDefinitionNames()) {
      BeanDefinition definition = beans.getBeanDefinition(name);
      if (definition.isSingleton()
          && PropertiesBean.isImmutable(definition)
          && !BeanCheck.isOfSpring(beans.getType(name, false))) {
        definition.setScope(SCOPE);
      }
    }
  }

  /** Changes only the environment and the log levels, which is enough before the beans exist. */
  void changeEnvironment(KeelImport changed, PropertySet next) {
    var levels = EarlyProperties.findLogLevels(context.getEnvironment());
    changed.source.set(next);
    EarlyProperties.changeLogLevels(
        levels,
        EarlyProperties.findLogLevels(context.getEnvironment()),
        context.getBeanProvider(LoggerGroups.class).getIfUnique(LoggerGroups::new));
  }

  void refresh(KeelImport changed, PropertySet next) {
    Set<String> names = changed.source.get().findChanges(next);
    if (names.isEmpty()) {
      return;
    }
    changeEnvironment(changed, next);
    resetRemoved(
        changed,
        names.stream()
            .filter(name -> !next.values().containsKey(name))
            .map(PropertySet::relax)
            .toList());
    context.publishEvent(new EnvironmentChangeEvent(context, names));
    context.getBeanProvider(RefreshScope.class).ifAvailable(this::recreateBeans);
  }

  // A bean that cannot be created must fail now, and not in the next request.
  private void recreateBeans(RefreshScope scope) {
    scope.refreshAll();
    for (String name : context.getBeanDefinitionNames()) {
      BeanDefinition definition = context.getBeanFactory().getBeanDefinition(name);
      if (SCOPE.equals(definition.getScope()) && !definition.isLazyInit()) {
        context.getBean(name);
      }
    }
  }

  /**
   * Spring Cloud binds over the old values, so a removed key would keep its effect. An instance
   * would then still run a part of an aborted candidate.
   */
  private void resetRemoved(KeelImport changed, List<ConfigurationPropertyName> removed) {
    Binder binder = check.dryRun.newBinder(context.getEnvironment());
    for (PropertiesBean bean : check.propertiesBeans) {
      var names = removed.stream().filter(bean.prefix()::isAncestorOf).toList();
      Object live = context.getBeanFactory().getSingleton(bean.name());
      if (names.isEmpty()
          || live == null
          || bean.isImmutable()
          || !restartCheck.isRebound(bean.name())) {
        continue;
      }
      Object target = Objects.requireNonNullElse(AopProxyUtils.getSingletonTarget(live), live);
      int depth = bean.prefix().getNumberOfElements();
      Object copy = bean.bindCopy(binder, List.of()).orElse(null);
      for (ConfigurationPropertyName name : names) {
        if (!tryReset(target, copy, name.subName(depth))) {
          changed.failedResets.put(name, bean.name());
        }
      }
    }
  }

  // A setter may refuse the default. A rejection would then block every version without the key.
  private static boolean tryReset(Object live, Object copy, ConfigurationPropertyName path) {
    try {
      return reset(live, copy, path);
    } catch (BeansException | UnsupportedOperationException e) {
      return false;
    }
  }

  /**
   * Follows the path through both objects, and gives the live one the value of the copy, which may
   * be null. It returns false if the live one has such a property, and the copy lacks the value.
   */
  private static boolean reset(Object live, Object copy, ConfigurationPropertyName path) {
    BeanWrapper to = new BeanWrapperImpl(live);
    BeanWrapper from = copy == null ? null : new BeanWrapperImpl(copy);
    for (PropertyDescriptor property : to.getPropertyDescriptors()) {
      String name = property.getName();
      if (!PropertySet.relax(name).equals(path.chop(1))) {
        continue;
      }
      if (from == null || !from.isReadableProperty(name) || !to.isReadableProperty(name)) {
        return copy != null && resetFromField(to, copy, property);
      }
      Object old = to.getPropertyValue(name);
      Object value = from.getPropertyValue(name);
      if (path.getNumberOfElements() > 1 && isMutableBean(old) && isMutableBean(value)) {
        return reset(old, value, path.subName(1));
      } else if (to.isWritableProperty(name)) {
        to.setPropertyValue(name, value);
      } else if (old instanceof Map<?, ?> map && value instanceof Map<?, ?> entries) {
        replaceEntries(map, entries);
      } else if (old instanceof Collection<?> list && value instanceof Collection<?> items) {
        replaceItems(list, items);
      }
    }
    return true;
  }

  // Without a getter, the field of the same name has the value.
  private static boolean resetFromField(BeanWrapper to, Object copy, PropertyDescriptor property) {
    String name = property.getName();
    Field field = ReflectionUtils.findField(copy.getClass(), name, property.getPropertyType());
    if (field == null || !field.trySetAccessible() || !to.isWritableProperty(name)) {
      return false;
    }
    to.setPropertyValue(name, ReflectionUtils.getField(field, copy));
    return true;
  }

  private static boolean isMutableBean(Object value) {
    return value != null
        && !(value instanceof Map || value instanceof Collection || value instanceof Record)
        && !value.getClass().isArray()
        && !BeanUtils.isSimpleValueType(value.getClass());
  }

  @SuppressWarnings("unchecked") // Both belong to the same property.
  private static void replaceEntries(Map<?, ?> map, Map<?, ?> entries) {
    ((Map<Object, Object>) map).putAll(entries);
    map.keySet().retainAll(entries.keySet());
  }

  @SuppressWarnings("unchecked") // Both belong to the same property.
  private static void replaceItems(Collection<?> list, Collection<?> items) {
    list.clear();
    ((Collection<Object>) list).addAll(items);
  }
}
