package keel.spring;

import java.lang.annotation.Annotation;
import java.lang.reflect.Constructor;
import java.util.ArrayList;
import java.util.List;
import java.util.Optional;
import java.util.stream.Collectors;
import org.springframework.beans.BeanInstantiationException;
import org.springframework.beans.BeanUtils;
import org.springframework.beans.factory.config.BeanDefinition;
import org.springframework.beans.factory.config.ConfigurableListableBeanFactory;
import org.springframework.boot.context.properties.ConfigurationProperties;
import org.springframework.boot.context.properties.bind.BindException;
import org.springframework.boot.context.properties.bind.BindHandler;
import org.springframework.boot.context.properties.bind.BindMethod;
import org.springframework.boot.context.properties.bind.Bindable;
import org.springframework.boot.context.properties.bind.Binder;
import org.springframework.boot.context.properties.bind.UnboundConfigurationPropertiesException;
import org.springframework.boot.context.properties.bind.handler.IgnoreErrorsBindHandler;
import org.springframework.boot.context.properties.bind.handler.IgnoreTopLevelConverterNotFoundBindHandler;
import org.springframework.boot.context.properties.bind.handler.NoUnboundElementsBindHandler;
import org.springframework.boot.context.properties.bind.validation.BindValidationException;
import org.springframework.boot.context.properties.bind.validation.ValidationBindHandler;
import org.springframework.boot.context.properties.source.ConfigurationPropertyName;
import org.springframework.boot.context.properties.source.UnboundElementsSourceFilter;
import org.springframework.core.ResolvableType;
import org.springframework.util.ClassUtils;
import org.springframework.validation.FieldError;
import org.springframework.validation.ObjectError;
import org.springframework.validation.Validator;
import org.springframework.validation.annotation.Validated;

/** The definition of a {@code @ConfigurationProperties} bean, of which it can bind spare copies. */
record PropertiesBean(
    String name,
    Class<?> type,
    ConfigurationProperties annotation,
    boolean isValidated,
    boolean isImmutable,
    BeanDefaults defaults) {

  /** Returns nothing for other beans. It creates no bean. */
  static Optional<PropertiesBean> find(
      ConfigurableListableBeanFactory beans, String name, BeanDefaults defaults) {
    Class<?> type = beans.getType(name, false);
    var annotation = beans.findAnnotationOnBean(name, ConfigurationProperties.class, false);
    if (type == null || annotation == null) {
      return Optional.empty();
    }
    return Optional.of(
        new PropertiesBean(
            name,
            ClassUtils.getUserClass(type),
            annotation,
            beans.findAnnotationOnBean(name, Validated.class, false) != null,
            isImmutable(beans.getBeanDefinition(name)),
            defaults));
  }

  /** Returns whether Spring Boot binds the bean through its constructor. */
  static boolean isImmutable(BeanDefinition definition) {
    return definition.getAttribute(BindMethod.class.getName()) == BindMethod.VALUE_OBJECT;
  }

  ConfigurationPropertyName prefix() {
    return ConfigurationPropertyName.of(annotation.prefix());
  }

  /** Binds and validates a copy, and returns what is wrong with it. */
  List<Problem> findProblems(Binder binder, DryRunBinder dryRun) {
    List<Validator> validators = dryRun.findValidators(isValidated);
    if (Validator.class.isAssignableFrom(type)) {
      validators.add(
          Validator.forInstanceOf(
              type, (copy, errors) -> ((Validator) copy).validate(copy, errors)));
    }
    try {
      bindCopy(binder, validators);
      return List.of();
    } catch (BindException e) {
      return explain(e);
    }
  }

  /** Returns nothing if only the application knows how to create the bean. */
  Optional<Object> bindCopy(Binder binder, List<Validator> validators) {
    BindHandler handler = newHandler(validators);
    Bindable<Object> target = Bindable.of(ResolvableType.forClass(type));
    target = target.withAnnotations(new Annotation[] {annotation});
    if (isImmutable) {
      target = target.withBindMethod(BindMethod.VALUE_OBJECT);
      return Optional.of(binder.bindOrCreate(prefix(), target, handler));
    }
    Optional<Object> copy = instantiate();
    if (copy.isPresent()) {
      defaults.applyTo(copy.get(), name);
      binder.bind(prefix(), target.withExistingValue(copy.get()), handler);
    }
    return copy;
  }

  // A copy gets null for the beans that the constructor wants.
  private Optional<Object> instantiate() {
    try {
      Constructor<?> constructor = BeanUtils.getResolvableConstructor(type);
      return Optional.of(
          BeanUtils.instantiateClass(constructor, new Object[constructor.getParameterCount()]));
    } catch (IllegalStateException | BeanInstantiationException e) {
      return Optional.empty();
    }
  }

  private BindHandler newHandler(List<Validator> validators) {
    BindHandler handler = new IgnoreTopLevelConverterNotFoundBindHandler();
    if (annotation.ignoreInvalidFields()) {
      handler = new IgnoreErrorsBindHandler(handler);
    }
    if (!annotation.ignoreUnknownFields()) {
      handler = new NoUnboundElementsBindHandler(handler, new UnboundElementsSourceFilter());
    }
    if (!validators.isEmpty()) {
      handler = new ValidationBindHandler(handler, validators.toArray(Validator[]::new));
    }
    return KeelPropertySource.withJsonAsText(handler);
  }

  private static List<Problem> explain(BindException error) {
    String value = error.getProperty() == null ? null : "" + error.getProperty().getValue();
    for (Throwable cause = error; cause != null; cause = cause.getCause()) {
      if (cause instanceof BindValidationException invalid) {
        List<Problem> problems = new ArrayList<>();
        var errors = invalid.getValidationErrors();
        errors.forEach(each -> problems.add(explain(errors.getName().toString(), each)));
        return problems;
      }
      if (cause instanceof UnboundConfigurationPropertiesException unbound) {
        String names =
            unbound.getUnboundProperties().stream()
                .map(property -> property.getName().toString())
                .collect(Collectors.joining(", "));
        return List.of(new Problem("no field takes " + names, null));
      }
      // The constructor of a record may have checks of its own.
      if (cause instanceof BeanInstantiationException && cause.getCause() != null) {
        return List.of(
            new Problem(
                join(error.getName().toString(), ": ", cause.getCause().getMessage()), value));
      }
    }
    return List.of(new Problem(Problem.describeMisfit(error), value));
  }

  private static Problem explain(String prefix, ObjectError error) {
    String message =
        error.getDefaultMessage() != null ? error.getDefaultMessage() : error.getCode();
    return error instanceof FieldError field
        ? new Problem(
            join(prefix, ".", field.getField()) + ": " + message, "" + field.getRejectedValue())
        : new Problem(join(prefix, ": ", message), null);
  }

  // Properties need not have a prefix.
  private static String join(String prefix, String separator, String rest) {
    return prefix.isEmpty() ? rest : prefix + separator + rest;
  }
}
