package keel.spring;

import java.util.ArrayDeque;
import java.util.Deque;
import java.util.HashMap;
import java.util.IdentityHashMap;
import java.util.List;
import java.util.Map;
import java.util.Set;
import java.util.concurrent.ConcurrentHashMap;
import java.util.function.BiConsumer;
import org.springframework.beans.factory.config.ConfigurableListableBeanFactory;
import org.springframework.beans.factory.config.InstantiationAwareBeanPostProcessor;
import org.springframework.boot.context.properties.source.ConfigurationPropertyName;

/**
 * Records which settings of an import were read by the start of the application or by the creation
 * of a bean, and from which version. Such readers keep what they got. Other reads happen on demand,
 * and are not recorded. It is thread-safe.
 *
 * <p>A read counts even if the setting is missing, and it covers all settings below its name,
 * because Spring finds the entries of maps and lists without asking for them.
 */
final class SettingReads implements InstantiationAwareBeanPostProcessor {
  // Some of these are read before the recording begins, or on first use after it has ended.
  private static final List<String> FRAMEWORK_PREFIXES =
      List.of("spring", "server", "management", "logging", "keel");

  private final Map<Read, PropertySet> versionByRead = new ConcurrentHashMap<>();
  private final ThreadLocal<Deque<String>> beansInCreation = new ThreadLocal<>();
  private final Set<String> injectedBeans = ConcurrentHashMap.newKeySet();
  private volatile ConfigurableListableBeanFactory beans;
  private volatile Thread startingThread;

  /**
   * The code that has read a setting.
   *
   * @param bean the bean that Spring was creating, or null for the rest of the start
   * @param isInitializing whether the bean had been constructed and injected; a rebinding repeats
   *     only the steps after that
   */
  record Reader(String bean, boolean isInitializing) {
    static final Reader START = new Reader(null, false);
  }

  private record Read(String name, Reader reader) {}

  /** Records all reads of the calling thread until {@link #endStart}. */
  void beginStart() {
    startingThread = Thread.currentThread();
  }

  void endStart() {
    startingThread = null;
  }

  /** Attributes reads to the beans of this factory. Call it before other post-processors exist. */
  void observe(ConfigurableListableBeanFactory factory) {
    beans = factory;
    factory.addBeanPostProcessor(this);
  }

  @Override
  public Object postProcessBeforeInstantiation(Class<?> type, String name) {
    if (findBeanInCreation() == null) {
      beansInCreation.set(new ArrayDeque<>());
    }
    beansInCreation.get().push(name);
    return null;
  }

  @Override
  public Object postProcessBeforeInitialization(Object bean, String name) {
    injectedBeans.add(name);
    return bean;
  }

  void record(String name, PropertySet version) {
    String bean = findBeanInCreation();
    if (bean != null) {
      var reader = new Reader(bean, injectedBeans.contains(bean));
      versionByRead.putIfAbsent(new Read(name, reader), version);
    } else if (Thread.currentThread() == startingThread) {
      versionByRead.putIfAbsent(new Read(name, Reader.START), version);
    }
  }

  /** Counts all settings of Spring and of the starter as read by the start. */
  void recordFrameworkSettings(PropertySet version) {
    FRAMEWORK_PREFIXES.forEach(
        prefix -> versionByRead.putIfAbsent(new Read(prefix, Reader.START), version));
  }

  /** Calls the action for each setting and each reader that got another value than it has now. */
  void forEachOutdated(PropertySet current, BiConsumer<String, Reader> action) {
    Map<PropertySet, Map<String, ConfigurationPropertyName>> changes = new IdentityHashMap<>();
    versionByRead.forEach(
        (read, version) -> {
          ConfigurationPropertyName asked = PropertySet.relax(read.name());
          changes
              .computeIfAbsent(version, old -> relaxAll(old.findChanges(current)))
              .forEach(
                  (name, relaxed) -> {
                    if (asked.equals(relaxed) || !asked.isEmpty() && asked.isAncestorOf(relaxed)) {
                      action.accept(name, read.reader());
                    }
                  });
        });
  }

  private static Map<String, ConfigurationPropertyName> relaxAll(Set<String> names) {
    Map<String, ConfigurationPropertyName> relaxed = new HashMap<>();
    names.forEach(name -> relaxed.put(name, PropertySet.relax(name)));
    return relaxed;
  }

  // Spring has no callback for the end of a creation, which may also fail.
  private String findBeanInCreation() {
    Deque<String> names = beansInCreation.get();
    while (names != null && !names.isEmpty() && !beans.isCurrentlyInCreation(names.peek())) {
      names.pop();
    }
    return names == null ? null : names.peek();
  }
}
