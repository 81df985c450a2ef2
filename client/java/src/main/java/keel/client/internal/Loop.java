package keel.client.internal;

import io.grpc.netty.shaded.io.netty.channel.EventLoop;
import io.grpc.netty.shaded.io.netty.channel.EventLoopGroup;
import io.grpc.netty.shaded.io.netty.channel.nio.NioEventLoopGroup;
import io.grpc.netty.shaded.io.netty.util.concurrent.DefaultThreadFactory;
import java.util.concurrent.Executor;
import java.util.concurrent.Future;
import java.util.concurrent.RejectedExecutionException;
import java.util.concurrent.TimeUnit;
import java.util.function.Consumer;

/**
 * The thread of one client. It runs both the sockets and the client's logic, so a call changes
 * threads only once in each direction. Any thread may call these methods.
 */
final class Loop implements Executor {
  final EventLoopGroup group = new NioEventLoopGroup(1, new DefaultThreadFactory("keel-io", true));
  private final EventLoop thread = group.next();
  private final Consumer<Throwable> onFailure;

  /** {@code onFailure} gets, on the loop, whatever a task throws. */
  Loop(Consumer<Throwable> onFailure) {
    this.onFailure = onFailure;
  }

  /** Queues the task, even on the loop itself. Returns false if the loop has stopped. */
  boolean post(Runnable task) {
    try {
      thread.execute(() -> run(task));
      return true;
    } catch (RejectedExecutionException e) {
      return false;
    }
  }

  @Override
  public void execute(Runnable task) {
    post(task);
  }

  Future<?> schedule(long delayUs, Runnable task) {
    return thread.schedule(() -> run(task), delayUs, TimeUnit.MICROSECONDS);
  }

  /** Runs the queued tasks, closes all sockets, and waits for the end of the thread. */
  void stop() {
    group.shutdownGracefully(0, 5, TimeUnit.SECONDS);
    thread.terminationFuture().awaitUninterruptibly(10, TimeUnit.SECONDS);
  }

  private void run(Runnable task) {
    try {
      task.run();
    } catch (Throwable e) {
      onFailure.accept(e);
    }
  }
}
