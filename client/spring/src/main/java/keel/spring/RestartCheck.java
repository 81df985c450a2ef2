package keel.spring;

import java.util.HashMap;
import java.util.HashSet;
import java.util.Map;
import java.util.Optional;
import java.util.Set;
import java.util.SortedMap;
import java.util.TreeMap;
import java.util.stream.Stream;
import keel.spring.SettingReads.Reader;
import org.springframework.beans.factory.config.ConfigurableListableBeanFactory;
import org.springframework.boot.autoconfigure.AutoConfigurationPackages;
import org.springframework.boot.context.properties.source.ConfigurationPropertyName;
import org.springframework.boot.context.properties.source.ConfigurationPropertySources;
import org.springframework.cloud.context.properties.ConfigurationPropertiesRebinder;
import org.springframework.context.ConfigurableApplicationContext;
import org.springframework.util.ClassUtils;

/**
 * Finds the settings that take effect only at the next start: those whose old value went to a
 * reader that a refresh does not reach. Use it when the singletons exist. It is thread-safe.
 */
final class RestartCheck {
  private static final ConfigurationPropertyName LEVELS =
      ConfigurationPropertyName.of("logging.level");

  private final ConfigurableApplicationContext context;
  private final ConfigurableListableBeanFactory beans;

  RestartCheck(ConfigurableApplicationContext context) {
    this.context = context;
    beans = context.getBeanFactory();
  }

  /** Returns the names of the settings, each with a description of what keeps its old value. */
  SortedMap<String, String> findSettings(KeelImport imported) {
    SortedMap<String, String> settings = new TreeMap<>();
    Map<Reader, Optional<String>> keepers = new HashMap<>();
    imported.reads.forEachOutdated(
        imported.source.get(),
        (name, reader) -> {
          if (!isLogLevel(PropertySet.relax(name))) {
            keepers
                .computeIfAbsent(reader, this::findKeeper)
                .ifPresent(keeper -> settings.put(name, keeper));
          }
        });
    // A rebinding has overwritten the old value if any source has the setting now.
    imported.failedResets.keySet().removeIf(this::isSet);
    imported.failedResets.forEach(
        (name, bean) -> settings.put(name.toString(), "the bean " + bean));
    return settings;
  }

  /** Returns whether Spring Cloud binds this singleton again after each change. */
  boolean isRebound(String bean) {
    var rebinder = beans.getBeanProvider(ConfigurationPropertiesRebinder.class).getIfUnique();
    return rebinder != null
        && rebinder.getBeanNames().contains(bean)
        && !rebinder.getNeverRefreshable().contains(bean)
        && !rebinder.getNeverRefreshable().contains(findClassName(bean));
  }

  private Optional<String> findKeeper(Reader reader) {
    String bean = reader.bean();
    if (bean == null) {
      return Optional.of("the start of the application");
    }
    if (reader.isInitializing() && isRebound(bean) && isOfApplication(bean)) {
      return Optional.empty();
    }
    return findSingletonHolder(bean, new HashSet<>()).map(holder -> "the bean " + holder);
  }

  // The beans of other scopes are created anew, but a singleton keeps the one that it has got.
  private Optional<String> findSingletonHolder(String bean, Set<String> visited) {
    if (beans.containsSingleton(bean)) {
      return Optional.of(bean);
    }
    return Stream.of(beans.getDependentBeans(bean))
        .filter(visited::add)
        .flatMap(dependent -> findSingletonHolder(dependent, visited).stream())
        .findFirst();
  }

  // Libraries copy their properties into other beans at the start, so a rebinding has no effect.
  private boolean isOfApplication(String bean) {
    String className = findClassName(bean);
    return AutoConfigurationPackages.has(beans)
        && AutoConfigurationPackages.get(beans).stream()
            .anyMatch(name -> className.startsWith(name + "."));
  }

  private String findClassName(String bean) {
    Class<?> type = beans.getType(bean, false);
    return type == null ? "" : ClassUtils.getUserClass(type).getName();
  }

  private boolean isSet(ConfigurationPropertyName name) {
    for (var source : ConfigurationPropertySources.get(context.getEnvironment())) {
      if (source.getConfigurationProperty(name) != null) {
        return true;
      }
    }
    return false;
  }

  // The levels may also be inside a JSON object, whose parts are compared one by one.
  private static boolean isLogLevel(ConfigurationPropertyName name) {
    return LEVELS.isAncestorOf(name) || LEVELS.equals(name) || name.isParentOf(LEVELS);
  }
}
