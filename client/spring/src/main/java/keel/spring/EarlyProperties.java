package keel.spring;

import java.util.HashMap;
import java.util.Map;
import org.springframework.boot.Banner;
import org.springframework.boot.WebApplicationType;
import org.springframework.boot.context.properties.bind.BindException;
import org.springframework.boot.context.properties.bind.Bindable;
import org.springframework.boot.context.properties.bind.Binder;
import org.springframework.boot.context.properties.source.MapConfigurationPropertySource;
import org.springframework.boot.logging.LogLevel;
import org.springframework.boot.logging.LoggerGroup;
import org.springframework.boot.logging.LoggerGroups;
import org.springframework.boot.logging.LoggingSystem;
import org.springframework.core.env.Environment;

/** Checks and applies the properties that Spring Boot uses before it has any bean. */
final class EarlyProperties {
  private static final Bindable<Map<String, LogLevel>> LEVELS =
      Bindable.mapOf(String.class, LogLevel.class);

  record Main(
      Banner.Mode bannerMode,
      WebApplicationType webApplicationType,
      Boolean lazyInitialization,
      Boolean logStartupInfo,
      Boolean allowBeanDefinitionOverriding,
      Boolean allowCircularReferences,
      Boolean keepAlive) {}

  private EarlyProperties() {}

  /** Throws an IllegalArgumentException if Spring Boot could not start with these properties. */
  static void check(PropertySet properties) {
    Map<String, Object> values = new HashMap<>(properties.values());
    // The other sources, which placeholders need, are not complete yet.
    values.values().removeIf(value -> value.toString().contains("${"));
    var binder = new Binder(new MapConfigurationPropertySource(values));
    try {
      binder.bind("logging.level", LEVELS);
      binder.bind("spring.main", Main.class);
    } catch (BindException e) {
      throw new IllegalArgumentException(Problem.describeMisfit(e));
    }
  }

  static Map<String, LogLevel> findLogLevels(Environment environment) {
    return Binder.get(environment).bind("logging.level", LEVELS).orElse(Map.of());
  }

  /** Unlike Spring Cloud, this also resets a level whose property was removed. */
  static void changeLogLevels(
      Map<String, LogLevel> before, Map<String, LogLevel> after, LoggerGroups groups) {
    if (before.equals(after)) {
      return;
    }
    LoggingSystem logging = LoggingSystem.get(EarlyProperties.class.getClassLoader());
    Map<String, LogLevel> levels = new HashMap<>();
    before.keySet().forEach(name -> levels.put(name, isRoot(name) ? LogLevel.INFO : null));
    levels.putAll(after);
    levels.forEach(
        (name, level) -> {
          LoggerGroup group = groups.get(name);
          if (group != null && group.hasMembers()) {
            group.configureLogLevel(level, logging::setLogLevel);
          } else {
            logging.setLogLevel(isRoot(name) ? null : name, level);
          }
        });
  }

  private static boolean isRoot(String logger) {
    return logger.equalsIgnoreCase(LoggingSystem.ROOT_LOGGER_NAME);
  }
}
