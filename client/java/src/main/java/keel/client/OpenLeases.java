package keel.client;

import java.util.HashSet;
import java.util.List;
import java.util.Set;
import java.util.concurrent.CompletableFuture;
import java.util.concurrent.ExecutionException;
import java.util.concurrent.TimeUnit;
import java.util.concurrent.TimeoutException;
import keel.client.errors.KeelException;

/** The leases of a client that are neither lost nor revoked yet. It is thread-safe. */
final class OpenLeases {
  private static final long REVOKE_TIMEOUT_S = 1;

  private final Set<Lease> leases = new HashSet<>();
  private boolean isClosed;

  synchronized void add(Lease lease) {
    if (isClosed) {
      throw new KeelException.Closed("the client is closed");
    }
    leases.add(lease);
  }

  synchronized void remove(Lease lease) {
    leases.remove(lease);
  }

  /** Revokes all leases, and waits briefly for that, even if the thread was interrupted before. */
  void close() {
    var revocations = seal().stream().map(Lease::revoke).toArray(CompletableFuture<?>[]::new);
    boolean isInterrupted = Thread.interrupted();
    try {
      CompletableFuture.allOf(revocations).get(REVOKE_TIMEOUT_S, TimeUnit.SECONDS);
    } catch (InterruptedException e) {
      isInterrupted = true;
    } catch (ExecutionException | TimeoutException e) {
      // A lease that is not revoked expires by itself.
    }
    if (isInterrupted) {
      Thread.currentThread().interrupt();
    }
  }

  private synchronized List<Lease> seal() {
    isClosed = true;
    return List.copyOf(leases);
  }
}
