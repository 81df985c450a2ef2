package keel.client;

import java.util.Set;
import java.util.concurrent.CompletableFuture;
import java.util.concurrent.ExecutionException;
import java.util.concurrent.Executor;
import java.util.concurrent.Future;
import java.util.concurrent.FutureTask;
import java.util.concurrent.TimeUnit;
import java.util.function.Consumer;
import java.util.function.Function;
import java.util.function.Supplier;
import keel.client.errors.KeelException;
import keel.client.internal.Dispatcher;
import keel.client.internal.Request;
import keel.client.internal.Time;

/** Runs operations with one timeout, and either waits for them or returns futures. */
record Caller(
    Dispatcher dispatcher,
    Threads threads,
    OpenLeases leases,
    Set<Workers> workers,
    Values values,
    boolean etcdLocks,
    long timeoutUs,
    CallObserver observer) {
  private static final long QUEUED_CALL_US_MIN = 2_000_000;

  Caller withTimeoutUs(long otherTimeoutUs) {
    return new Caller(
        dispatcher, threads, leases, workers, values, etcdLocks, otherTimeoutUs, observer);
  }

  Caller withObserver(CallObserver other) {
    return new Caller(dispatcher, threads, leases, workers, values, etcdLocks, timeoutUs, other);
  }

  private Dispatcher.Pending submit(Request request, CompletableFuture<Void> end) {
    String traceparent = observer == null ? null : observer.onCall(request.rpc().fullName(), end);
    return dispatcher.submit(request, timeoutUs, traceparent);
  }

  // The observer is the application's code, which must not run on the loop.
  private static void tellObserver(Dispatcher.Pending ended, CompletableFuture<Void> end) {
    ended
        .reply()
        .handle(
            (reply, error) ->
                error == null ? end.complete(null) : end.completeExceptionally(error));
  }

  <T> T call(Operation<T> operation) {
    if (Thread.currentThread().isInterrupted()) {
      throw interrupted();
    }
    var end = new CompletableFuture<Void>();
    Dispatcher.Pending pending = submit(operation.request(), end);
    byte[] reply;
    try {
      reply = getOrThrow(pending.reply());
    } catch (InterruptedException e) {
      // Only the call knows whether it has sent a write, so it makes the error.
      pending.abort(new KeelException.Interrupted("the thread was interrupted"));
      pending.reply().handle((result, error) -> null).join();
      Thread.currentThread().interrupt();
      reply = await(pending.reply());
    } finally {
      tellObserver(pending, end);
    }
    return operation.decode().apply(reply);
  }

  /** Starts the operation. An invalid argument fails the future too. */
  <T> CompletableFuture<T> start(Supplier<Operation<T>> prepare) {
    Operation<T> operation;
    try {
      operation = prepare.get();
    } catch (KeelException e) {
      return CompletableFuture.failedFuture(e);
    }
    var end = new CompletableFuture<Void>();
    Dispatcher.Pending pending = submit(operation.request(), end);
    var result = new CompletableFuture<T>();
    result.whenComplete(
        (value, error) -> {
          if (!pending.reply().isDone()) {
            pending.abort(new KeelException("the call was cancelled"));
          }
        });
    pending
        .reply()
        .whenCompleteAsync(
            (reply, error) -> {
              tellObserver(pending, end);
              if (error != null) {
                result.completeExceptionally(error);
              } else {
                complete(result, () -> operation.decode().apply(reply));
              }
            },
            threads::runCallback);
    return result;
  }

  /**
   * Like {@link #startBlocking}, for work that ends at its timeout. Such calls share a limited
   * number of threads. The time in their queue counts, so the work gets a caller with the rest.
   */
  <T> CompletableFuture<T> startQueued(Function<Caller, T> work, Consumer<? super T> discard) {
    long endUs = Time.nowUs() + timeoutUs;
    // A write that starts at the last moment would end with an unknown outcome.
    long waitUs = timeoutUs - Math.min(timeoutUs / 2, QUEUED_CALL_US_MIN);
    var turn = new CompletableFuture<Void>().orTimeout(waitUs, TimeUnit.MICROSECONDS);
    Caller later = observer == null ? this : withObserver(observer.forAnotherThread());
    Supplier<T> inTime =
        () -> {
          if (!turn.complete(null)) {
            throw noThreadInTime();
          }
          return work.apply(later.withTimeoutUs(Math.max(1, endUs - Time.nowUs())));
        };
    // A callback that waits for another such call must not take one of their threads.
    CompletableFuture<T> result = startOn(threads::runCall, inTime, threads::runCallback, discard);
    turn.exceptionally(
        late -> {
          threads.runCallback(() -> result.completeExceptionally(noThreadInTime()));
          return null;
        });
    return result;
  }

  private static KeelException noThreadInTime() {
    return new KeelException.Unavailable(
        "the call has not started in time, because %d earlier ones are still running"
            .formatted(Threads.CALL_THREADS_MAX));
  }

  /**
   * Runs blocking work on a thread of its own. A cancellation interrupts it, and a result that
   * comes too late goes to {@code discard}.
   */
  <T> CompletableFuture<T> startBlocking(Supplier<T> work, Consumer<? super T> discard) {
    return startOn(threads::runBlocking, work, Runnable::run, discard);
  }

  private <T> CompletableFuture<T> startOn(
      Executor worker, Supplier<T> work, Executor callbacks, Consumer<? super T> discard) {
    var result = new CompletableFuture<T>();
    var outcome = new CompletableFuture<T>();
    // The interrupt must reach only the work, and not the callbacks that follow it.
    var task = new FutureTask<Void>(() -> complete(outcome, work), null);
    result.whenComplete((value, error) -> task.cancel(true));
    worker.execute(
        () -> {
          task.run();
          Thread.interrupted();
          outcome.whenCompleteAsync(
              (value, error) -> {
                if (error != null) {
                  result.completeExceptionally(error);
                } else if (!result.complete(value)) {
                  discard.accept(value);
                }
              },
              callbacks);
        });
    return result;
  }

  /** Waits for a future that can fail only with a KeelException. */
  static <T> T await(Future<T> future) {
    try {
      return getOrThrow(future);
    } catch (InterruptedException e) {
      throw interrupted();
    }
  }

  static void sleep(long timeMs) {
    try {
      Thread.sleep(timeMs);
    } catch (InterruptedException e) {
      throw interrupted();
    }
  }

  static KeelException interrupted() {
    Thread.currentThread().interrupt();
    return new KeelException.Interrupted("the thread was interrupted");
  }

  private static <T> T getOrThrow(Future<T> future) throws InterruptedException {
    try {
      return future.get();
    } catch (ExecutionException e) {
      // The loop has made the error, but the reader of a log needs the stack of the caller.
      throw (KeelException) e.getCause().fillInStackTrace();
    }
  }

  private static <T> void complete(CompletableFuture<T> future, Supplier<T> work) {
    try {
      future.complete(work.get());
    } catch (Throwable e) {
      future.completeExceptionally(e);
    }
  }
}
