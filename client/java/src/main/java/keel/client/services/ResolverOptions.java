package keel.client.services;

import java.nio.file.Path;
import java.util.List;
import java.util.Objects;
import java.util.function.Consumer;

/** Collects the options of a {@link Resolver}. Later changes do not affect an existing resolver. */
public final class ResolverOptions {
  Path cacheDirectory;
  Consumer<? super List<ServiceInstance>> onChange;
  boolean isOptional;

  private ResolverOptions() {}

  /** Returns the default options. */
  public static ResolverOptions defaults() {
    return new ResolverOptions();
  }

  /**
   * Sets the directory that keeps the list for a start without the cluster. The default is {@code
   * KEEL_CACHE_DIRECTORY}; without that there is no cache.
   */
  public ResolverOptions cacheDirectory(Path directory) {
    this.cacheDirectory = Objects.requireNonNull(directory);
    return this;
  }

  /**
   * Begins with an empty list if the cluster is unavailable and there is no cache, instead of
   * failing. Such a resolver needs no file in the cache while its list is empty.
   */
  public ResolverOptions optional() {
    this.isOptional = true;
    return this;
  }

  /**
   * Sets the callback for each list after the first. The calls come one at a time and in order, on
   * a thread of their own, and may skip lists. An exception is logged, and changes nothing.
   */
  public ResolverOptions onChange(Consumer<? super List<ServiceInstance>> onChange) {
    this.onChange = Objects.requireNonNull(onChange);
    return this;
  }
}
