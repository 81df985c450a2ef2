package keel.spring;

import java.lang.reflect.Field;
import java.lang.reflect.Modifier;
import java.util.HashMap;
import java.util.Map;
import java.util.concurrent.ConcurrentHashMap;
import org.springframework.beans.BeanUtils;
import org.springframework.beans.factory.config.BeanPostProcessor;
import org.springframework.beans.factory.config.ConfigurableListableBeanFactory;
import org.springframework.boot.context.properties.ConfigurationProperties;
import org.springframework.core.PriorityOrdered;
import org.springframework.util.ReflectionUtils;

/**
 * Remembers the plain values that a {@code @Bean} method has given to its properties bean before
 * Spring binds it. Spare copies begin with them, so that a removed key returns to its real default.
 * It is thread-safe.
 */
final class BeanDefaults implements BeanPostProcessor, PriorityOrdered {
  private final ConfigurableListableBeanFactory beans;
  private final Map<String, Map<Field, Object>> defaults = new ConcurrentHashMap<>();

  BeanDefaults(ConfigurableListableBeanFactory beans) {
    this.beans = beans;
  }

  /** Spring binds properties with the next order. */
  @Override
  public int getOrder() {
    return HIGHEST_PRECEDENCE;
  }

  @Override
  public Object postProcessBeforeInitialization(Object bean, String name) {
    if (beans.containsBeanDefinition(name)
        && beans.getBeanDefinition(name).getFactoryMethodName() != null
        && beans.findAnnotationOnBean(name, ConfigurationProperties.class, false) != null) {
      // A refresh initialises the bean again, with the values of the config in it.
      defaults.computeIfAbsent(name, unused -> readFields(bean));
    }
    return bean;
  }

  void applyTo(Object copy, String name) {
    defaults
        .getOrDefault(name, Map.of())
        .forEach(
            (field, value) -> {
              if (field.getDeclaringClass().isInstance(copy)) {
                ReflectionUtils.setField(field, copy, value);
              }
            });
  }

  // A copy must share no mutable object with the real bean.
  private static Map<Field, Object> readFields(Object bean) {
    Map<Field, Object> values = new HashMap<>();
    ReflectionUtils.doWithFields(
        bean.getClass(),
        field -> values.put(field, field.get(bean)),
        field ->
            (field.getModifiers() & (Modifier.STATIC | Modifier.FINAL)) == 0
                && BeanUtils.isSimpleValueType(field.getType())
                && field.trySetAccessible());
    return values;
  }
}
