package keel.client;

import java.util.concurrent.CompletableFuture;
import keel.client.errors.KeelException;

/**
 * An election that this client has won: a lock with a value that others can read. Close it to
 * resign.
 */
public final class Leadership extends Lock {
  private final Caller caller;

  Leadership(Caller caller, LockQueue.Turn turn) {
    super(turn);
    this.caller = caller;
  }

  /**
   * Replaces the value that this leader publishes.
   *
   * @throws KeelException.LeaseNotFound if this client is no longer the leader
   */
  public void proclaim(Object value) {
    caller.call(toProclamation(value));
  }

  /** Like {@link #proclaim}, but returns a future. */
  public CompletableFuture<Void> proclaimAsync(Object value) {
    return caller.start(() -> toProclamation(value));
  }

  private Operation<Void> toProclamation(Object value) {
    Txn txn = Txn.when(held()).then(Op.put(turn.key(), value, Expiry.with(turn.lease())));
    return Operation.commit(caller.values(), txn)
        .map(
            result -> {
              if (!result.succeeded()) {
                throw lostError();
              }
              return null;
            });
  }
}
