package keel.client.config;

/**
 * One version of a config. All its values come from one revision.
 *
 * @param value the keys as an object of the program's type
 * @param raw the names and values of the keys
 * @param isCandidate whether it is the candidate of a release, and not the promoted config
 * @param fromCache whether it comes from the local disk, and the cluster has not confirmed it yet
 * @param <T> the program's type
 */
public record ConfigVersion<T>(T value, RawConfig raw, boolean isCandidate, boolean fromCache) {
  /** Returns the twelve hexadecimal digits that name the contents. */
  public String version() {
    return raw.version();
  }

  /** Leaves out the values, which may be secret. */
  @Override
  public String toString() {
    return version() + (isCandidate ? " (candidate)" : "") + (fromCache ? " (from the cache)" : "");
  }
}
