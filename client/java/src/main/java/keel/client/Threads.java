package keel.client;

import java.util.concurrent.ExecutorService;
import java.util.concurrent.Executors;
import java.util.concurrent.ForkJoinPool;
import java.util.concurrent.ForkJoinWorkerThread;
import java.util.concurrent.LinkedBlockingQueue;
import java.util.concurrent.RejectedExecutionException;
import java.util.concurrent.ThreadPoolExecutor;
import java.util.concurrent.TimeUnit;

/**
 * The threads on which a client runs the application's code, so that it never blocks the transport.
 * They start when they are needed, and end when they are idle.
 */
final class Threads {
  private static final int CALLBACK_THREADS_MIN = 8;
  private static final String CALL_THREAD = "keel-call";
  static final int CALL_THREADS_MAX = 64;

  private final ClassLoader loader = Thread.currentThread().getContextClassLoader();
  // This pool adds a thread for each one that waits for a future, as a blocking call does.
  private final ExecutorService callbacks =
      new ForkJoinPool(
          Math.max(CALLBACK_THREADS_MIN, Runtime.getRuntime().availableProcessors()),
          pool -> prepare(new ForkJoinWorkerThread(pool) {}, "keel-callback"),
          null,
          true);
  private final ExecutorService workers =
      Executors.newCachedThreadPool(task -> prepare(new Thread(task), "keel-worker"));
  private final ThreadPoolExecutor calls =
      new ThreadPoolExecutor(
          CALL_THREADS_MAX,
          CALL_THREADS_MAX,
          1,
          TimeUnit.MINUTES,
          new LinkedBlockingQueue<>(),
          task -> prepare(new Thread(task), CALL_THREAD));

  Threads() {
    calls.allowCoreThreadTimeOut(true);
  }

  /** Runs a short task, such as the completion of a future. */
  void runCallback(Runnable task) {
    run(callbacks, task);
  }

  /** Runs a blocking call that has a timeout. It waits while many others run. */
  void runCall(Runnable task) {
    // A transaction's function may wait for such a call, which then must not wait for its thread.
    run(Thread.currentThread().getName().equals(CALL_THREAD) ? workers : calls, task);
  }

  /** Runs a task that may block for any time. */
  void runBlocking(Runnable task) {
    run(workers, task);
  }

  /** Lets the threads end after their tasks. Call it after the transport has stopped. */
  void close() {
    callbacks.shutdown();
    workers.shutdown();
    calls.shutdown();
  }

  private static void run(ExecutorService executor, Runnable task) {
    try {
      executor.execute(task);
    } catch (RejectedExecutionException e) {
      // The client is closed, so the task only reports that, and no transport can be blocked.
      task.run();
    }
  }

  private <T extends Thread> T prepare(T thread, String name) {
    thread.setName(name);
    thread.setDaemon(true);
    thread.setContextClassLoader(loader);
    return thread;
  }
}
