package keel.client;

import java.util.concurrent.CompletableFuture;
import keel.client.errors.KeelException;

/**
 * A lock that this client holds. It excludes all clients that use the same name, also those of
 * other languages. It is thread-safe, and not reentrant.
 *
 * <p>A program that was paused may have lost the lock without knowing. So let the cluster check it
 * with each write, by {@link #held} or {@link #check}:
 *
 * <pre>{@code
 * try (Lock lock = keel.lock("report")) {
 *   keel.transactWithoutResult(txn -> {
 *     lock.check(txn);
 *     txn.put("report", report);
 *   });
 * }
 * }</pre>
 */
public sealed class Lock implements AutoCloseable permits Leadership {
  final LockQueue.Turn turn;

  Lock(LockQueue.Turn turn) {
    this.turn = turn;
  }

  /** Returns the key that exists while the lock is held. */
  public String key() {
    return turn.key().toString();
  }

  /** Returns a number that is greater for each later holder, so other systems can fence by it. */
  public long fencingToken() {
    return turn.revision();
  }

  /** Returns the condition that the lock is still held, for a {@link Txn}. */
  public Condition held() {
    return Condition.createRevision(turn.key()).isEqualTo(turn.revision());
  }

  /**
   * Makes the transaction commit only while the lock is held.
   *
   * @throws KeelException.LeaseNotFound if the lock is lost
   */
  public void check(Transaction txn) {
    txn.get(turn.key())
        .filter(entry -> entry.createRevision() == turn.revision())
        .orElseThrow(this::lostError);
  }

  /** Returns false once the lock is released, or this client knows that it may be lost. */
  public boolean isAlive() {
    return turn.lease().isAlive();
  }

  /**
   * Returns a future that completes when the lock's lease is lost or its key is deleted. See {@link
   * Lease#onLost}.
   */
  public CompletableFuture<KeelException> onLost() {
    return turn.lease().onLost();
  }

  /** Releases the lock. If the cluster cannot be reached, the lock ends with its time to live. */
  @Override
  public void close() {
    turn.lease().close();
  }

  KeelException lostError() {
    return new KeelException.LeaseNotFound(
        "this client no longer holds \"" + turn.key() + "\": acquire it again");
  }
}
