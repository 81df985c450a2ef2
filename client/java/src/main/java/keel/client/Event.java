package keel.client;

import java.util.Optional;

/**
 * One change of a key.
 *
 * @param type whether the key was put or deleted
 * @param entry the key after the change; after a delete it has only its name and that revision
 * @param previous the key before the change, if it existed and the watch has asked for it
 */
public record Event(Type type, KeyValue entry, Optional<KeyValue> previous) {
  /** The kinds of change. A key that expires is deleted. */
  public enum Type {
    /** The key was created or changed. */
    PUT,
    /** The key was deleted. */
    DELETE
  }

  /** Returns the revision of the change. All changes of one transaction have the same one. */
  public long revision() {
    return entry.modRevision();
  }
}
