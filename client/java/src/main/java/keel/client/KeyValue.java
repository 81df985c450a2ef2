package keel.client;

import java.time.Instant;
import java.util.Optional;
import keel.client.errors.KeelException;

/** A key with its value and its metadata, at one revision. It is immutable. */
public final class KeyValue {
  private final keel.client.internal.mvccpb.KeyValue stored;
  private final Values values;

  KeyValue(keel.client.internal.mvccpb.KeyValue stored, Values values) {
    this.stored = stored;
    this.values = values;
  }

  /** Returns the key as text. */
  public String key() {
    return stored.getKey().toStringUtf8();
  }

  /** Returns the exact key, even if it is not UTF-8. */
  public Key binaryKey() {
    return new Key(stored.getKey());
  }

  /** Returns the value as text. It fails if the value is not UTF-8. */
  public String text() {
    return value(String.class);
  }

  /** Returns a copy of the value's bytes. */
  public byte[] bytes() {
    return stored.getValue().toByteArray();
  }

  /**
   * Decodes the value as {@link Codec} describes.
   *
   * @throws KeelException.InvalidArgument if the value does not have this type
   */
  public <T> T value(Class<T> type) {
    return values.decode(stored.getKey(), stored.getValue(), type);
  }

  /** Returns the revision at which the key was created. */
  public long createRevision() {
    return stored.getCreateRevision();
  }

  /** Returns the revision of the last change. */
  public long modRevision() {
    return stored.getModRevision();
  }

  /** Returns the number of puts since the key was created. */
  public long version() {
    return stored.getVersion();
  }

  /** Returns the id of the key's lease, or 0. */
  public long lease() {
    return stored.getLease();
  }

  /** Returns the time at which the cluster deletes the key, if it has a TTL. */
  public Optional<Instant> expiresAt() {
    long timeMs = stored.getExpiresAtMs();
    return timeMs == 0 ? Optional.empty() : Optional.of(Instant.ofEpochMilli(timeMs));
  }

  @Override
  public boolean equals(Object other) {
    return other instanceof KeyValue entry && stored.equals(entry.stored);
  }

  @Override
  public int hashCode() {
    return stored.hashCode();
  }

  /** Leaves out the value, which may be large or secret. */
  @Override
  public String toString() {
    return key() + " (" + stored.getValue().size() + " bytes, revision " + modRevision() + ")";
  }
}
