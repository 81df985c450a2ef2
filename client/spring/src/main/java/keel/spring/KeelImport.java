package keel.spring;

import static java.nio.charset.StandardCharsets.UTF_8;

import java.time.Duration;
import java.util.List;
import java.util.function.Consumer;
import keel.client.KeelClient;
import keel.client.config.ConfigOptions;
import keel.client.config.ConfigVersion;
import keel.client.config.LiveConfig;
import keel.client.config.RawConfig;
import keel.client.config.Rejection;
import keel.client.internal.live.CacheFile;
import org.springframework.core.env.ConfigurableEnvironment;

/** The state of one imported prefix, from its preview to the end of the application. */
final class KeelImport {
  private static final Duration SECOND_WAIT = Duration.ofSeconds(1);

  final KeelPropertySource source;
  private final KeelResource resource;
  // It names a candidate with which the last start has failed, and the reason.
  private final CacheFile failureNote;
  private volatile Rejection failedStart;
  private ConfigVersion<RawConfig> previewed;
  private volatile LiveConfig<RawConfig> live;

  private KeelImport(KeelResource resource) {
    this.resource = resource;
    source = new KeelPropertySource(resource.toString(), this, PropertySet.EMPTY);
    failureNote = new CacheFile(settings().cacheDirectory(), "failure", resource.prefix);
  }

  /** Reads the version with which the application begins, as far as it can be checked so early. */
  static KeelImport preview(KeelResource resource) {
    var result = new KeelImport(resource);
    result.takeFailureNote();
    try (KeelClient keel = resource.settings.newClient()) {
      result.previewed = LiveConfig.preview(keel, resource.prefix, result.newOptions(set -> {}));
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

  /** Loads the config with the complete check, follows it, and returns its first properties. */
  PropertySet load(KeelClient keel, Consumer<PropertySet> check, Consumer<PropertySet> onChange) {
    ConfigOptions<RawConfig> options =
        newOptions(check).onChange(version -> onChange.accept(parse(version.raw())));
    // The preview may have waited for the cluster already.
    if (previewed.fromCache() || previewed.raw().names().isEmpty()) {
      options.startTimeout(SECOND_WAIT);
    }
    live = keel.loadConfig(resource.prefix, options);
    failedStart = null;
    return parse(live.current().raw());
  }

  KeelConfig.Status status() {
    ConfigVersion<RawConfig> current = live.current();
    return new KeelConfig.Status(
        resource.prefix,
        current.version(),
        current.isCandidate(),
        current.fromCache(),
        live.rejected().orElse(null));
  }

  /** Makes the next start reject the running version, if that is a candidate. */
  void noteFailedStart(String reason) {
    ConfigVersion<RawConfig> current = live != null ? live.current() : previewed;
    if (current.isCandidate()) {
      failureNote.write((current.version() + " " + reason).getBytes(UTF_8));
    }
  }

  void close() {
    if (live != null) {
      live.close();
    }
  }

  // A note counts for one start, because the failure may have had another cause.
  private void takeFailureNote() {
    failureNote
        .read()
        .map(bytes -> new String(bytes, UTF_8).split(" ", 2))
        .ifPresent(
            note -> {
              failedStart = new Rejection(note[0], note[1]);
              failureNote.delete();
            });
  }

  private PropertySet parse(RawConfig raw) {
    return Layers.merge(raw, resource.profiles);
  }

  private ConfigOptions<RawConfig> newOptions(Consumer<PropertySet> check) {
    ConfigOptions<RawConfig> options =
        ConfigOptions.of(RawConfig.class).labels(settings().labels());
    options.check(
        raw -> {
          Rejection failed = failedStart;
          if (failed != null && failed.version().equals(raw.version())) {
            throw new IllegalArgumentException(failed.reason());
          }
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
