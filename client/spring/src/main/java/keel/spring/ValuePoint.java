package keel.spring;

import java.lang.reflect.Executable;
import java.util.ArrayList;
import java.util.List;
import java.util.Optional;
import org.springframework.beans.TypeConverter;
import org.springframework.beans.factory.annotation.Value;
import org.springframework.beans.factory.config.ConfigurableListableBeanFactory;
import org.springframework.beans.factory.support.RootBeanDefinition;
import org.springframework.core.MethodParameter;
import org.springframework.core.annotation.AnnotatedElementUtils;
import org.springframework.core.convert.TypeDescriptor;
import org.springframework.core.env.Environment;
import org.springframework.util.ClassUtils;
import org.springframework.util.ReflectionUtils;

/** A field or parameter with {@code @Value}. */
record ValuePoint(String expression, TypeDescriptor type) {
  /** Returns those of a bean and of the method that makes it. It creates no bean. */
  static List<ValuePoint> findAll(ConfigurableListableBeanFactory beans, String name) {
    List<ValuePoint> points = new ArrayList<>();
    Class<?> found = beans.getType(name, false);
    if (beans.getMergedBeanDefinition(name) instanceof RootBeanDefinition definition
        && definition.getResolvedFactoryMethod() != null) {
      addParameters(definition.getResolvedFactoryMethod(), points);
    }
    if (found == null || BeanCheck.isOfSpring(found)) {
      return points;
    }
    Class<?> type = ClassUtils.getUserClass(found);
    for (Executable constructor : type.getDeclaredConstructors()) {
      addParameters(constructor, points);
    }
    ReflectionUtils.doWithFields(
        type, field -> add(field.getAnnotation(Value.class), new TypeDescriptor(field), points));
    ReflectionUtils.doWithMethods(
        type,
        setter ->
            add(
                setter.getAnnotation(Value.class),
                new TypeDescriptor(new MethodParameter(setter, 0)),
                points),
        method -> method.isAnnotationPresent(Value.class) && method.getParameterCount() == 1);
    return points;
  }

  Optional<Problem> findProblem(Environment environment, TypeConverter converter) {
    String text;
    try {
      text = environment.resolveRequiredPlaceholders(expression);
    } catch (IllegalArgumentException e) {
      return Optional.of(new Problem("no property resolves " + expression, null));
    }
    try {
      // An expression may call beans, so only the real injection can evaluate it.
      if (!text.contains("#{")) {
        converter.convertIfNecessary(text, type.getType(), type);
      }
      return Optional.empty();
    } catch (RuntimeException e) {
      return Optional.of(
          new Problem(Problem.describeMisfit(expression, type.getResolvableType()), text));
    }
  }

  private static void addParameters(Executable executable, List<ValuePoint> points) {
    for (var parameter : executable.getParameters()) {
      Value value = AnnotatedElementUtils.findMergedAnnotation(parameter, Value.class);
      if (value != null) {
        add(value, new TypeDescriptor(MethodParameter.forParameter(parameter)), points);
      }
    }
  }

  private static void add(Value value, TypeDescriptor type, List<ValuePoint> points) {
    if (value != null && value.value().contains("${")) {
      points.add(new ValuePoint(value.value(), type));
    }
  }
}
