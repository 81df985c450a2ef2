package keel.client.internal.live;

import java.time.Duration;
import java.util.concurrent.Semaphore;
import java.util.concurrent.TimeUnit;
import keel.client.errors.KeelException;
import org.slf4j.Logger;
import org.slf4j.LoggerFactory;

/**
 * A thread that repeats one round of work until it or its client is closed. No other error ends it.
 * Any thread may wake or close it.
 */
public final class Worker {
  private static final Logger LOG = LoggerFactory.getLogger(Worker.class);
  private static final Duration RETRY_PAUSE = Duration.ofMillis(200);
  private static final Duration REFUSAL_PAUSE = Duration.ofSeconds(2);
  // Two callbacks that close each other's objects would otherwise wait forever.
  private static final long CLOSE_TIMEOUT_MS = 5_000;

  private final String subject;
  private final Semaphore wakeups = new Semaphore(0);
  // Only the thread uses this field.
  private Class<?> lastFailure;
  // The monitor guards the following fields.
  private Thread thread;
  private boolean isClosed;
  private boolean isInProgram;

  /** The subject names the work in logs, such as "the config shop/". */
  public Worker(String subject) {
    this.subject = subject;
  }

  /** Starts the thread. It runs {@code atEnd} last. */
  public synchronized void start(String name, Runnable round, Runnable atEnd) {
    thread = new Thread(() -> run(round, atEnd), name);
    thread.setDaemon(true);
    thread.start();
  }

  /** Ends the current or the next {@link #await}. */
  public void wake() {
    wakeups.release();
  }

  /** Forgets the earlier calls of {@link #wake}. */
  public void clearWakeups() {
    wakeups.drainPermits();
  }

  /** Waits for a call of {@link #wake}, and returns false if the time has passed without one. */
  public boolean await(Duration limit) {
    checkOpen();
    try {
      return wakeups.tryAcquire(limit.toMillis(), TimeUnit.MILLISECONDS);
    } catch (InterruptedException e) {
      checkOpen();
      return true;
    }
  }

  /** Waits for this time. Only a close ends the wait earlier. */
  public void pause(Duration time) {
    checkOpen();
    try {
      Thread.sleep(time.toMillis());
    } catch (InterruptedException e) {
      checkOpen();
    }
  }

  /** Notes that the cluster has answered, so that the next failure is logged again. */
  public void noteSuccess() {
    lastFailure = null;
  }

  /**
   * Runs code of the application, and returns its exception or null. A close does not interrupt it.
   *
   * @throws KeelException.Closed if the worker is closed before or afterwards
   */
  public Throwable callProgram(Runnable code) {
    synchronized (this) {
      checkOpen();
      isInProgram = true;
    }
    Throwable failure = null;
    try {
      code.run();
    } catch (Throwable e) {
      failure = e;
    }
    synchronized (this) {
      isInProgram = false;
      checkOpen();
    }
    return failure;
  }

  /** Ends the thread, and does not wait for that. */
  public synchronized void stop() {
    if (thread != null && thread != Thread.currentThread() && !isClosed && !isInProgram) {
      thread.interrupt();
    }
    isClosed = true;
  }

  /** Ends the thread, and waits for that unless the thread itself calls. */
  public void close() {
    Thread running;
    synchronized (this) {
      stop();
      running = thread == Thread.currentThread() ? null : thread;
    }
    try {
      if (running != null) {
        running.join(CLOSE_TIMEOUT_MS);
      }
    } catch (InterruptedException e) {
      Thread.currentThread().interrupt();
    }
  }

  private synchronized void checkOpen() {
    if (isClosed) {
      throw new KeelException.Closed(subject + " is closed");
    }
  }

  private void run(Runnable round, Runnable atEnd) {
    try {
      while (true) {
        runRound(round);
      }
    } catch (KeelException.Closed e) {
      synchronized (this) {
        // From here on nobody interrupts the thread, so its last calls can complete.
        isClosed = true;
        Thread.interrupted();
      }
      atEnd.run();
    }
  }

  private void runRound(Runnable round) {
    // The application's code may have left the flag set.
    Thread.interrupted();
    checkOpen();
    try {
      round.run();
    } catch (KeelException.Closed e) {
      throw e;
    } catch (KeelException.Interrupted | KeelException.Compacted e) {
      LOG.debug("Beginning again with {}: {}", subject, e.toString());
    } catch (RuntimeException | VirtualMachineError e) {
      checkOpen();
      if (lastFailure != e.getClass()) {
        LOG.warn("Cannot keep {} up to date, and will try again: {}", subject, e.toString());
      }
      lastFailure = e.getClass();
      clearWakeups();
      await(e instanceof KeelException.Denied ? REFUSAL_PAUSE : RETRY_PAUSE);
    }
  }
}
