package keel.spring;

import java.time.Duration;
import java.util.List;
import java.util.Map;
import java.util.SortedMap;
import java.util.concurrent.ConcurrentHashMap;
import java.util.function.BooleanSupplier;
import java.util.function.Consumer;
import java.util.stream.Collectors;
import keel.client.KeelClient;
import keel.client.config.ConfigOptions;
import keel.client.config.ConfigVersion;
import keel.client.config.LiveConfig;
import keel.client.config.RawConfig;
import keel.client.errors.KeelException;
import org.slf4j.Logger;
import org.slf4j.LoggerFactory;
import org.springframework.boot.context.properties.source.ConfigurationPropertyName;
import org.springframework.core.env.ConfigurableEnvironment;

/** The state of one imported prefix, from its preview to the end of the application. */
final class KeelImport {
  private static final Logger LOG = LoggerFactory.getLogger(KeelImport.class);
  private static final Duration SECOND_WAIT = Duration.ofSeconds(1);
  private static final Duration NO_WAIT = Duration.ofMillis(1);

  final KeelPropertySource source;
  final SettingReads reads = new SettingReads();
  // These settings were removed, but the named bean could not return to its default.
  final Map<ConfigurationPropertyName, String> failedResets = new ConcurrentHashMap<>();
  private final KeelResource resource;
  private final FailedStarts failedStarts;
  private ConfigVersion<RawConfig> previewed;
  private boolean hasFoundOutage;
  private volatile LiveConfig<RawConfig> live;
  private volatile List<String> needsRestart = List.of();

  private KeelImport(KeelResource resource) {
    this.resource = resource;
    source = new KeelPropertySource(resource.toString(), this, PropertySet.EMPTY, reads);
    failedStarts = new FailedStarts(settings().cacheDirectory(), resource.prefix);
  }

  /**
   * Reads the version with which the application begins, as far as it can be checked so early. It
   * does not wait for a cluster that another import has just found unavailable.
   */
  static KeelImport preview(KeelResource resource, boolean isOutageKnown) {
    var result = new KeelImport(resource);
    ConfigOptions<RawConfig> options = result.newOptions(set -> {});
    if (isOutageKnown) {
      options.startTimeout(NO_WAIT);
    }
    try (KeelClient keel = resource.settings.newClient()) {
      result.previewed = result.avoidFailedVersions(keel, options);
      result.hasFoundOutage = !keel.unavailableFor().isZero();
    }
    result.source.set(result.parse(result.previewed.raw()));
    return result;
  }

  /** Returns the imports, the one with the highest precedence first. */
  static List<KeelImport> findAll(ConfigurableEnvironment environment) {
    return environment.getPropertySources().stream()
        // Some libraries wrap property sources, but they keep the underlying object.
        .map(source -> source.getSource())
        .filter(KeelImport.class::isInstance)
        .map(KeelImport.class::cast)
        .toList();
  }

  KeelSettings settings() {
    return resource.settings;
  }

  boolean hasFoundOutage() {
    return hasFoundOutage;
  }

  /**
   * Loads the config with the complete check, and returns its first properties. After {@link
   * #follow}, the check is called for each change, and must apply the version that it accepts.
   */
  PropertySet load(KeelClient keel, BooleanSupplier isUp, Consumer<PropertySet> check) {
    ConfigOptions<RawConfig> options =
        newOptions(check).checkEachChange().needsRestart(() -> needsRestart).whileHealthy(isUp);
    // The preview may have waited for the cluster already.
    if (hasFoundOutage) {
      options.startTimeout(SECOND_WAIT);
    }
    live = LiveConfig.prepare(keel, resource.prefix, options);
    return parse(live.current().raw());
  }

  /** Saves and follows the config, now that the beans have been created with it. */
  void follow() {
    reads.endStart();
    failedStarts.clear();
    live.follow();
  }

  /** Begins to report the config, now that the application is ready. */
  void report() {
    live.start();
  }

  /**
   * Sets the settings for the next report, and warns of them if they are not the same as before.
   */
  void setNeedsRestart(SortedMap<String, String> keeperBySetting) {
    List<String> names = List.copyOf(keeperBySetting.keySet());
    if (names.equals(needsRestart)) {
      return;
    }
    needsRestart = names;
    if (names.isEmpty()) {
      LOG.info("The config {} no longer needs a restart", resource.prefix);
    } else {
      LOG.warn(
          "Restart the application to apply these settings of the config {}: {}",
          resource.prefix,
          names.stream()
              .map(name -> name + " (read by " + keeperBySetting.get(name) + ")")
              .collect(Collectors.joining(", ")));
    }
  }

  KeelConfig.Status status() {
    ConfigVersion<RawConfig> current = live.current();
    return new KeelConfig.Status(
        resource.prefix,
        current.version(),
        current.isCandidate(),
        current.fromCache(),
        live.rejected().orElse(null),
        needsRestart);
  }

  /** Makes the next start reject the running version, if it can take another one. */
  void noteFailedStart(Throwable error) {
    ConfigVersion<RawConfig> version = live != null ? live.current() : previewed;
    failedStarts.add(
        version,
        "the last start failed: " + Problem.describeFailure(error),
        Problem.isPortInUse(error) ? parse(version.raw()).describeAddress() : null);
  }

  void close() {
    if (live != null) {
      live.close();
    }
  }

  /**
   * If no other version is left, it tries them all again: the failures may have had other causes.
   */
  private ConfigVersion<RawConfig> avoidFailedVersions(
      KeelClient keel, ConfigOptions<RawConfig> options) {
    if (!failedStarts.isEmpty()) {
      try {
        ConfigVersion<RawConfig> other =
            LiveConfig.prepare(keel, resource.prefix, options).current();
        // A version is not to blame for a port in use if the other one would take the same port.
        if (failedStarts.forgetBusyAddress(parse(other.raw()).describeAddress())) {
          return avoidFailedVersions(keel, options);
        }
        // An optional import must not lose its promoted keys only because a database was down.
        if (!other.raw().names().isEmpty() || failedStarts.hasCandidate()) {
          return other;
        }
      } catch (KeelException.InvalidArgument | KeelException.Unavailable e) {
        // The next attempt fails too, unless the notes were the only obstacle.
      }
      failedStarts.clear();
    }
    return LiveConfig.prepare(keel, resource.prefix, options).current();
  }

  private PropertySet parse(RawConfig raw) {
    return Layers.merge(raw, resource.profiles);
  }

  private ConfigOptions<RawConfig> newOptions(Consumer<PropertySet> check) {
    ConfigOptions<RawConfig> options =
        ConfigOptions.of(RawConfig.class).labels(settings().labels());
    options.check(
        raw -> {
          failedStarts.check(raw.version());
          PropertySet properties = parse(raw);
          EarlyProperties.check(properties);
          check.accept(properties);
        });
    if (settings().instance() != null) {
      options.instance(settings().instance());
    }
    if (settings().cacheDirectory() != null) {
      options.cacheDirectory(settings().cacheDirectory());
    }
    return resource.mayBeMissing ? options.optional() : options;
  }
}
