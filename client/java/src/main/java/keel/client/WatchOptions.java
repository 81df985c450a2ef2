package keel.client;

import keel.client.errors.KeelException;

/** Says where a watch begins, and what its events contain. It is immutable. */
public final class WatchOptions {
  final long startRevision;
  final boolean hasPrevious;

  private WatchOptions(long startRevision, boolean hasPrevious) {
    this.startRevision = startRevision;
    this.hasPrevious = hasPrevious;
  }

  /** Begins with the next change. */
  public static WatchOptions fromNow() {
    return new WatchOptions(0, false);
  }

  /** Begins with the changes of this revision, which may be in the past. */
  public static WatchOptions fromRevision(long revision) {
    if (revision < 1) {
      throw new KeelException.InvalidArgument("invalid revision " + revision + ": want 1 or more");
    }
    return new WatchOptions(revision, false);
  }

  /** Returns a copy whose events also have the key as it was before the change. */
  public WatchOptions withPrevious() {
    return new WatchOptions(startRevision, true);
  }
}
