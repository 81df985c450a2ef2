package keel.client;

import java.time.Duration;
import java.util.ArrayList;
import java.util.HashSet;
import java.util.List;
import java.util.Objects;
import java.util.Optional;
import java.util.Set;
import java.util.concurrent.ConcurrentHashMap;
import java.util.concurrent.Future;
import java.util.concurrent.ScheduledThreadPoolExecutor;
import java.util.concurrent.TimeUnit;
import java.util.function.BiConsumer;
import keel.client.errors.KeelException;
import keel.client.internal.Time;
import org.slf4j.Logger;
import org.slf4j.LoggerFactory;

/**
 * The threads that {@link KeelClient#work} has started. They keep the JVM alive until you close
 * them or their client. It is thread-safe.
 */
public final class Workers implements AutoCloseable {
  private static final Logger LOG = LoggerFactory.getLogger(Workers.class);
  private static final long RETRY_PAUSE_MS = 1_000;
  private static final int EXTENSIONS_PER_CLAIM = 3;

  private final Caller caller;
  private final KeelClient client;
  // The kinds of errors that were logged since a call for tasks last succeeded.
  private final Set<Class<?>> loggedErrors = ConcurrentHashMap.newKeySet();
  private final List<Thread> threads = new ArrayList<>();
  private final ScheduledThreadPoolExecutor timer =
      new ScheduledThreadPoolExecutor(1, task -> new Thread(task, "keel-claims"));
  // The monitor guards the following fields. A close interrupts only the threads without a task.
  private final Set<Thread> waiting = new HashSet<>();
  private int running;
  private boolean isClosed;

  <T> Workers(
      Caller caller, TaskQueue<T> queue, int count, BiConsumer<Task<T>, Transaction> function) {
    this.caller = caller;
    this.client = new KeelClient(caller);
    running = (int) Range.positive("number of workers", count);
    timer.setRemoveOnCancelPolicy(true);
    for (int i = 0; i < count; i++) {
      threads.add(new Thread(() -> run(queue, function), "keel-queue-" + queue.name()));
    }
    caller.workers().add(this);
    for (Thread thread : threads) {
      thread.setDaemon(false);
      thread.start();
    }
  }

  /**
   * Stops claiming tasks, and waits until the running ones are finished or have failed. A call from
   * within a task does not wait.
   */
  @Override
  public void close() {
    stop();
    // An earlier interrupt is often the reason for the close, so only a new one ends the wait.
    boolean isInterrupted = Thread.interrupted();
    try {
      if (!ownsCurrentThread()) {
        for (Thread thread : threads) {
          thread.join();
        }
      }
    } catch (InterruptedException e) {
      isInterrupted = true;
    }
    if (isInterrupted) {
      Thread.currentThread().interrupt();
    }
  }

  boolean ownsCurrentThread() {
    return threads.contains(Thread.currentThread());
  }

  private <T> void run(TaskQueue<T> queue, BiConsumer<Task<T>, Transaction> function) {
    boolean mayBeDue = true;
    while (beginWait()) {
      try {
        Optional<Task<T>> task = mayBeDue ? client.claim(queue, Duration.ZERO) : Optional.empty();
        mayBeDue = task.isPresent() || TableCalls.awaitTask(caller, queue, Time.FOREVER_US);
        loggedErrors.clear();
        endWait();
        task.ifPresent(claimed -> runTask(claimed, queue.claimMs, function));
      } catch (KeelException.Closed e) {
        stop();
      } catch (KeelException.Interrupted e) {
        // The loop ends if a close was the reason.
        Thread.interrupted();
      } catch (Throwable e) {
        if (loggedErrors.add(e.getClass())) {
          LOG.warn(
              "Cannot claim from the queue {}, and will try again: {}", queue.name(), e.toString());
        }
        pause();
      }
    }
    onThreadEnd();
  }

  private static void pause() {
    try {
      Thread.sleep(RETRY_PAUSE_MS);
    } catch (InterruptedException interrupted) {
      // The loop ends if a close was the reason.
    }
  }

  private <T> void runTask(Task<T> task, long claimMs, BiConsumer<Task<T>, Transaction> function) {
    // A failed extension needs no handling, because the cluster refuses the finish of a lost claim.
    Duration duration = Duration.ofMillis(claimMs);
    Runnable extend = () -> client.withTimeout(duration).async().extend(task, duration);
    long periodUs = claimMs * 1000 / EXTENSIONS_PER_CLAIM;
    Future<?> extensions =
        timer.scheduleWithFixedDelay(extend, periodUs, periodUs, TimeUnit.MICROSECONDS);
    try {
      client.runAndFinish(task, function);
    } catch (KeelException.ClaimLost e) {
      LOG.warn("The claim of {} has ended, so its writes are dropped", task);
    } catch (Throwable e) {
      fail(task, e);
    } finally {
      extensions.cancel(false);
    }
  }

  // This is safe after an unknown outcome too: the cluster accepts either the finish or the
  // failure.
  private void fail(Task<?> task, Throwable error) {
    // The application's code may have left the flag set.
    Thread.interrupted();
    String message = Objects.requireNonNullElse(error.getMessage(), error.toString());
    try {
      if (error instanceof KeelException.NoSpace) {
        LOG.warn("{} waits for space: {}", task, message);
        client.release(task);
        pause();
      } else {
        LOG.warn("Attempt {} of {} has failed", task.attempts(), task, error);
        client.fail(task, message);
      }
    } catch (KeelException e) {
      LOG.warn("Cannot record the failure of {}: {}", task, e.toString());
    }
  }

  private synchronized boolean beginWait() {
    waiting.add(Thread.currentThread());
    return !isClosed;
  }

  private synchronized void endWait() {
    waiting.remove(Thread.currentThread());
    Thread.interrupted();
  }

  synchronized void stop() {
    isClosed = true;
    waiting.forEach(Thread::interrupt);
  }

  private synchronized void onThreadEnd() {
    if (--running == 0) {
      timer.shutdown();
      caller.workers().remove(this);
    }
  }
}
