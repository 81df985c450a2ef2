package keel.spring;

import java.util.ArrayList;
import java.util.List;
import java.util.stream.Stream;
import org.springframework.beans.factory.annotation.BeanFactoryAnnotationUtils;
import org.springframework.beans.factory.config.ConfigurableListableBeanFactory;
import org.springframework.boot.context.properties.ConfigurationPropertiesBinding;
import org.springframework.boot.context.properties.EnableConfigurationProperties;
import org.springframework.boot.context.properties.bind.Binder;
import org.springframework.boot.context.properties.bind.PropertySourcesPlaceholdersResolver;
import org.springframework.boot.context.properties.source.ConfigurationPropertySources;
import org.springframework.boot.convert.ApplicationConversionService;
import org.springframework.context.ConfigurableApplicationContext;
import org.springframework.core.convert.ConversionService;
import org.springframework.core.convert.converter.Converter;
import org.springframework.core.convert.converter.GenericConverter;
import org.springframework.core.env.ConfigurableEnvironment;
import org.springframework.format.Formatter;
import org.springframework.format.support.FormattingConversionService;
import org.springframework.util.ClassUtils;
import org.springframework.validation.Validator;
import org.springframework.validation.beanvalidation.OptionalValidatorFactoryBean;

/**
 * Has the converters and validators with which Spring Boot binds {@code @ConfigurationProperties},
 * so that a dry run has the same result as the real binding. One thread at a time may use it.
 */
final class DryRunBinder {
  private static final String QUALIFIER = ConfigurationPropertiesBinding.VALUE;

  private final ConfigurableApplicationContext context;
  private final ConfigurableListableBeanFactory beans;
  private final List<ConversionService> converters = new ArrayList<>();
  private Validator annotationValidator;

  DryRunBinder(ConfigurableApplicationContext context) {
    this.context = context;
    beans = context.getBeanFactory();
    String custom = ConfigurableApplicationContext.CONVERSION_SERVICE_BEAN_NAME;
    if (beans.containsBean(custom) && beans.isTypeMatch(custom, ConversionService.class)) {
      converters.add(beans.getBean(custom, ConversionService.class));
      return;
    }
    if (hasConverterBeans()) {
      var service = new FormattingConversionService();
      ApplicationConversionService.addBeans(service, beans, QUALIFIER);
      converters.add(service);
    }
    if (beans.getConversionService() != null) {
      converters.add(beans.getConversionService());
    }
  }

  Binder newBinder(ConfigurableEnvironment environment) {
    return new Binder(
        ConfigurationPropertySources.get(environment),
        new PropertySourcesPlaceholdersResolver(environment),
        converters,
        beans::copyRegisteredEditorsTo,
        null,
        null);
  }

  List<Validator> findValidators(boolean isValidated) {
    List<Validator> validators = new ArrayList<>();
    if (beans.containsBean(EnableConfigurationProperties.VALIDATOR_BEAN_NAME)) {
      validators.add(
          beans.getBean(EnableConfigurationProperties.VALIDATOR_BEAN_NAME, Validator.class));
    }
    if (isValidated
        && ClassUtils.isPresent("jakarta.validation.Validator", context.getClassLoader())) {
      if (annotationValidator == null) {
        annotationValidator = Jakarta.newValidator(context);
      }
      validators.add(annotationValidator);
    }
    return validators;
  }

  // This search creates no beans, unlike the one that adds the converters.
  private boolean hasConverterBeans() {
    return Stream.of(Converter.class, GenericConverter.class, Formatter.class)
        .flatMap(type -> Stream.of(beans.getBeanNamesForType(type, true, false)))
        .anyMatch(
            name -> BeanFactoryAnnotationUtils.isQualifierMatch(QUALIFIER::equals, name, beans));
  }

  /** The JVM loads this class only if the application has Jakarta Validation. */
  private static final class Jakarta {
    static Validator newValidator(ConfigurableApplicationContext context) {
      var validator = new OptionalValidatorFactoryBean();
      validator.setApplicationContext(context);
      validator.afterPropertiesSet();
      return validator;
    }
  }
}
