package keel.client.config;

import java.nio.file.Path;
import java.time.Duration;
import java.util.Collection;
import java.util.List;
import java.util.Map;
import java.util.Objects;
import java.util.function.BooleanSupplier;
import java.util.function.Consumer;
import java.util.function.Supplier;
import keel.client.errors.KeelException;
import keel.client.internal.live.FirstContact;

/**
 * Collects the type and the options of a {@link LiveConfig}. Later changes do not affect a config
 * that is already loaded.
 *
 * <p>The type is a record, a bean with a constructor without arguments, or {@link RawConfig}. Names
 * are split at {@code /}, so the key {@code db/port} is the property {@code port} of the property
 * {@code db}. A {@code String} or {@code byte[]} gets the value as it is, and other types parse it
 * as JSON; enums and types such as {@code Duration} also take text without quotes. Jackson's
 * annotations apply. Unknown keys are ignored. A missing key leaves the default of a bean, and null
 * or 0 in a record, unless it is marked {@code @JsonProperty(required = true)}. JSON's null fits
 * only an {@code Optional}.
 *
 * @param <T> the program's type
 */
public final class ConfigOptions<T> {
  final Class<T> type;
  Consumer<? super T> check = value -> {};
  Consumer<? super ConfigVersion<T>> onChange = version -> {};
  Supplier<? extends Collection<String>> needsRestart = List::of;
  BooleanSupplier isHealthy;
  String instance;
  Map<String, String> labels;
  Path cacheDirectory;
  boolean allowsEmpty;
  boolean isOptional;
  boolean checksEachChange;
  Duration startTimeout = FirstContact.WAIT;

  private ConfigOptions(Class<T> type) {
    this.type = Objects.requireNonNull(type);
  }

  /** Returns the default options for this type. */
  public static <T> ConfigOptions<T> of(Class<T> type) {
    return new ConfigOptions<>(type);
  }

  /**
   * Sets the program's own check, which also runs for the first version. It rejects a version by
   * throwing an exception. The message becomes the reason, which operators see.
   */
  public ConfigOptions<T> check(Consumer<? super T> check) {
    this.check = Objects.requireNonNull(check);
    return this;
  }

  /**
   * Runs the check before each change, also before a return to a version that has passed it. This
   * is for frameworks whose check depends on the running version.
   */
  public ConfigOptions<T> checkEachChange() {
    this.checksEachChange = true;
    return this;
  }

  /**
   * Sets the callback for each version after the first. The calls come one at a time and in order,
   * on the config's thread, and may skip versions. An exception is logged, and changes nothing.
   */
  public ConfigOptions<T> onChange(Consumer<? super ConfigVersion<T>> onChange) {
    this.onChange = Objects.requireNonNull(onChange);
    return this;
  }

  /**
   * Sets the source of the names of the settings that the program has accepted, but applies only at
   * its next start. A release does not count the instance as running its version while there are
   * any. The supplier is called for the first report and after each change, and must neither block
   * nor throw. The report has the first 20 names in sorted order, each cut to 200 bytes.
   */
  public ConfigOptions<T> needsRestart(Supplier<? extends Collection<String>> names) {
    this.needsRestart = Objects.requireNonNull(names);
    return this;
  }

  /** Sets the name of this instance. The default is {@code KEEL_INSTANCE}, or the host's name. */
  public ConfigOptions<T> instance(String name) {
    this.instance = Objects.requireNonNull(name);
    return this;
  }

  /** Sets the labels by which releases choose instances. The default is {@code KEEL_LABELS}. */
  public ConfigOptions<T> labels(Map<String, String> labels) {
    this.labels = Map.copyOf(labels);
    return this;
  }

  /**
   * Sets the directory that keeps the last good version for a start without the cluster. The
   * default is {@code KEEL_CACHE_DIRECTORY}; without that there is no cache.
   */
  public ConfigOptions<T> cacheDirectory(Path directory) {
    this.cacheDirectory = Objects.requireNonNull(directory);
    return this;
  }

  /**
   * Reports whether this is true, so that a release stops at a candidate that makes the program
   * unhealthy. It is asked every few seconds. An exception counts as false, and so does a call that
   * takes more than five seconds.
   */
  public ConfigOptions<T> whileHealthy(BooleanSupplier isHealthy) {
    this.isHealthy = Objects.requireNonNull(isHealthy);
    return this;
  }

  /** Accepts a config without keys, which is usually a mistake. */
  public ConfigOptions<T> allowEmpty() {
    this.allowsEmpty = true;
    return this;
  }

  /**
   * Like {@link #allowEmpty}, and also begins without keys if neither the cluster nor the cache has
   * an acceptable version.
   */
  public ConfigOptions<T> optional() {
    this.isOptional = true;
    return allowEmpty();
  }

  /** Sets how long loading waits for the cluster before it takes the cache: three seconds. */
  public ConfigOptions<T> startTimeout(Duration timeout) {
    if (timeout.isNegative() || timeout.isZero()) {
      throw new KeelException.InvalidArgument(
          "invalid start timeout " + timeout + ": want a positive duration");
    }
    this.startTimeout = timeout;
    return this;
  }
}
