package keel.client;

import java.time.Duration;
import java.util.ArrayDeque;
import java.util.Iterator;
import java.util.NoSuchElementException;
import java.util.Objects;
import java.util.Optional;
import java.util.Queue;
import java.util.concurrent.CompletableFuture;
import java.util.concurrent.TimeUnit;
import java.util.concurrent.locks.Condition;
import java.util.concurrent.locks.ReentrantLock;
import java.util.function.Consumer;
import keel.client.errors.KeelException;
import keel.client.internal.Time;
import org.slf4j.Logger;
import org.slf4j.LoggerFactory;

/**
 * Delivers changes once and in order, also across failures of members. Read them with a loop, with
 * {@link #poll}, or with a listener. Any thread may close the watch, which ends the loop.
 *
 * <pre>{@code
 * try (Watch<Event> watch = keel.watch(Range.prefix("orders/"))) {
 *   for (Event event : watch) {
 *     System.out.println(event.type() + " " + event.entry().key());
 *   }
 * }
 * }</pre>
 *
 * <p>A watch buffers about 4 MiB for a slow reader, and then lets the cluster wait. If it cannot go
 * on, the reader gets the remaining changes and then the error, such as {@link
 * KeelException.Compacted}, or {@link KeelException.ClusterChanged} after a restore.
 *
 * @param <T> the type of a change
 */
public final class Watch<T> implements Iterable<T>, AutoCloseable {
  private static final Logger LOG = LoggerFactory.getLogger(Watch.class);
  private static final long BUFFER_BYTES_MAX = 4 << 20;

  private final Threads threads;
  private final ReentrantLock lock = new ReentrantLock();
  private final Condition changed = lock.newCondition();
  private final CompletableFuture<Void> listening = new CompletableFuture<>();

  // The lock guards the following fields.
  private final Queue<Item<T>> items = new ArrayDeque<>();
  private long bufferedBytes;
  private Runnable resumeSource;
  private Runnable stopSource = () -> {};
  private KeelException error;
  private boolean isClosed;
  private Consumer<? super T> listener;
  private boolean isDelivering;

  private record Item<T>(T change, int sizeBytes) {}

  Watch(Threads threads) {
    this.threads = threads;
  }

  /**
   * Waits for the next change, and returns nothing if the time passes or the watch is closed.
   *
   * @throws KeelException if the watch has failed
   */
  public Optional<T> poll(Duration wait) {
    return Optional.ofNullable(take(Time.toUs(wait)));
  }

  /**
   * Passes each change to the listener, one at a time, on a thread of the client. The listener may
   * block. If it throws an exception, the watch ends with it. An end by an error is also logged.
   *
   * @return a future that completes after the last call of the listener: normally if the watch was
   *     closed, and otherwise with its error
   */
  public CompletableFuture<Void> listen(Consumer<? super T> listener) {
    Objects.requireNonNull(listener);
    update(
        () -> {
          if (this.listener != null) {
            throw new IllegalStateException("the watch already has a listener");
          }
          this.listener = listener;
        });
    listening.whenComplete((unused, failure) -> close());
    return listening;
  }

  /** Returns an iterator that waits for each change. It ends when the watch is closed. */
  @Override
  public Iterator<T> iterator() {
    return new Iterator<>() {
      private T next;

      @Override
      public boolean hasNext() {
        if (next == null) {
          next = take(Time.FOREVER_US);
        }
        return next != null;
      }

      @Override
      public T next() {
        if (!hasNext()) {
          throw new NoSuchElementException("the watch is closed");
        }
        T change = next;
        next = null;
        return change;
      }
    };
  }

  /** Ends the watch, and drops the changes that were not read. It does not wait for a listener. */
  @Override
  public void close() {
    update(
        () -> {
          if (!isClosed) {
            isClosed = true;
            items.clear();
            stopSource.run();
          }
        });
  }

  /** Sets the action that ends the source of the changes. It must not block. */
  void onClose(Runnable stop) {
    update(() -> stopSource = stop);
  }

  void add(T change, int sizeBytes) {
    update(
        () -> {
          if (!isClosed) {
            items.add(new Item<>(change, sizeBytes));
            bufferedBytes += sizeBytes;
          }
        });
  }

  /** Returns whether the source may go on. If not, {@code resume} runs when it may. */
  boolean hasRoom(Runnable resume) {
    lock.lock();
    try {
      resumeSource = bufferedBytes < BUFFER_BYTES_MAX ? null : resume;
      return resumeSource == null;
    } finally {
      lock.unlock();
    }
  }

  void fail(KeelException failure) {
    update(() -> error = failure);
  }

  /** Changes the state, and wakes the reader. */
  private void update(Runnable change) {
    boolean startsDelivery;
    lock.lock();
    try {
      change.run();
      changed.signalAll();
      startsDelivery = listener != null && !isDelivering;
      isDelivering |= startsDelivery;
    } finally {
      lock.unlock();
    }
    if (startsDelivery) {
      threads.runBlocking(this::deliver);
    }
  }

  // A listener has a thread only while it has changes, so that many idle watches cost none.
  private void deliver() {
    try {
      for (T change = takeForListener(); change != null; change = takeForListener()) {
        listener.accept(change);
      }
    } catch (Throwable e) {
      // Few programs look at the future.
      if (!(e instanceof KeelException.Closed)) {
        LOG.warn("A watch has ended with an error, and its listener gets no more changes", e);
      }
      listening.completeExceptionally(e);
    }
  }

  private T takeForListener() {
    lock.lock();
    try {
      if (!isClosed) {
        T change = take(0);
        isDelivering = change != null;
        return change;
      }
    } finally {
      lock.unlock();
    }
    listening.complete(null);
    return null;
  }

  private T take(long waitUs) {
    lock.lock();
    try {
      long leftNs = TimeUnit.MICROSECONDS.toNanos(waitUs);
      while (items.isEmpty() && !isClosed && error == null && leftNs > 0) {
        leftNs = changed.awaitNanos(leftNs);
      }
      Item<T> item = items.poll();
      if (item == null) {
        if (error != null && !isClosed) {
          throw (KeelException) error.fillInStackTrace();
        }
        return null;
      }
      bufferedBytes -= item.sizeBytes;
      if (resumeSource != null && bufferedBytes < BUFFER_BYTES_MAX / 2) {
        resumeSource.run();
        resumeSource = null;
      }
      return item.change;
    } catch (InterruptedException e) {
      throw Caller.interrupted();
    } finally {
      lock.unlock();
    }
  }
}
