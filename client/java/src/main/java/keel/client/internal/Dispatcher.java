package keel.client.internal;

import com.google.protobuf.Parser;
import io.grpc.ManagedChannel;
import java.util.LinkedHashSet;
import java.util.List;
import java.util.Set;
import java.util.concurrent.CompletableFuture;
import java.util.concurrent.ExecutionException;
import java.util.concurrent.Future;
import java.util.concurrent.TimeUnit;
import java.util.concurrent.TimeoutException;
import java.util.function.BiConsumer;
import java.util.function.Consumer;
import keel.client.errors.KeelException;
import keel.client.internal.api.ErrorDetails.Retry;
import org.slf4j.Logger;
import org.slf4j.LoggerFactory;

/**
 * The core of a client. It owns the loop and the parts that all calls share, and checks the running
 * calls and watches at each tick. Any thread may call the public methods.
 */
public final class Dispatcher {
  private static final Logger LOG = LoggerFactory.getLogger(Dispatcher.class);
  static final long TICK_US = Hedging.DELAY_US_MIN / 2;
  // With only watches open, a tick has nothing to do but to start their probes.
  private static final long IDLE_TICK_US = 100_000;
  // Until a member has answered, a request waits this long for one, and half as long if all fail.
  private static final long FIRST_CONTACT_US = 2_000_000;
  private static final long CLOSE_TIMEOUT_S = 2;
  // Beyond these limits a call fails at once.
  private static final int CALLS_MAX = 100_000;
  private static final long CALLS_BYTES_MAX = 256 << 20;

  /** Any thread may ask for its length. */
  public final Outage outage = new Outage();

  final Loop loop = new Loop(this::onLoopFailure);
  final Hedging hedging = new Hedging();
  final Members members;
  final Discovery discovery;
  final SilenceDetector silence;
  final Login login;
  final Session session;
  final boolean mergesCalls;

  private final long timeoutUs;
  private final Set<Task> tasks = new LinkedHashSet<>();
  private boolean isClosed;
  private int calls;
  private long callsBytes;
  private Future<?> tick;
  private long tickDueUs;
  private boolean hasSkippedTick;
  private String loggedFailure;

  /** A call, a watch or a lease. */
  interface Task {
    /** Called at each tick. */
    default void check(long nowUs) {}

    /** Ends the task with this error. */
    void fail(KeelException error);
  }

  /** A running call. Its future completes on the loop, so only the library may depend on it. */
  public interface Pending {
    /** Returns the reply, or a {@link KeelException}. */
    CompletableFuture<byte[]> reply();

    /** Ends the call with this error, or with "outcome unknown". A sent claim goes on. */
    void abort(KeelException error);
  }

  /** Decides when a request gives up. */
  final class Patience {
    private final long limitUs;
    private final long startedUs = Time.nowUs();
    private int ticks;
    // A member forgets its failure when it answers another request.
    private Failure lastRefusal;

    Patience(long limitUs) {
      this.limitUs = limitUs;
    }

    /** A fenced cluster says nothing about the one that the request is waiting for. */
    void noteFailure(Failure failure) {
      if (failure.isFromMember()
          && (failure.retry() == Retry.LATER || failure.retry() == Retry.AT_OTHER_MEMBER)) {
        lastRefusal = failure;
      }
    }

    /** Returns the error of a request that should give up, or null. Call it once per tick. */
    KeelException check(long nowUs) {
      if (nowUs >= startedUs + limitUs) {
        String summary = "no reply within " + limitUs / 1000 + " ms";
        if (lastRefusal != null) {
          summary += " (the last refusal: " + lastRefusal.text() + ")";
        }
        KeelException error = members.toError(summary, startedUs, lastRefusal);
        error.initCause(new TimeoutException());
        return error;
      }
      if (members.hasAnswered()) {
        return null;
      }
      // Ticks measure the time without the pauses in which a young JVM loads its classes.
      long waitedUs = ++ticks * TICK_US;
      boolean isHopeless =
          waitedUs >= FIRST_CONTACT_US
              || members.allCandidates(Member::refusesTls)
              || (waitedUs >= FIRST_CONTACT_US / 2 && members.allCandidates(Member::refusesCalls));
      return isHopeless ? members.toError("cannot connect to any endpoint", startedUs, null) : null;
    }
  }

  /** Creates the core. It connects when it is first used. */
  public Dispatcher(Settings settings) {
    timeoutUs = Time.toUs(settings.timeout());
    mergesCalls = !settings.singleCalls();
    members = new Members(settings, loop);
    discovery = new Discovery(this, members);
    silence = new SilenceDetector(this, members, hedging);
    login = new Login(this, settings);
    session = new Session(this);
  }

  /** Starts a call. */
  public Pending submit(Request request, long callTimeoutUs) {
    return submit(request, callTimeoutUs, null);
  }

  /** Starts a call whose attempts carry this header, unless it is null. */
  public Pending submit(Request request, long callTimeoutUs, String traceparent) {
    var call = new Call(this, request, callTimeoutUs, traceparent);
    if (!loop.post(() -> start(call))) {
      call.reply.completeExceptionally(Errors.closed());
    }
    return new Pending() {
      @Override
      public CompletableFuture<byte[]> reply() {
        return call.reply;
      }

      @Override
      public void abort(KeelException error) {
        loop.post(() -> call.abort(error));
      }
    };
  }

  /** Ends all calls, watches and renewals, and waits until the sockets and the thread are gone. */
  public synchronized void close() {
    if (loop.group.isShuttingDown()) {
      return;
    }
    var channels = new CompletableFuture<List<ManagedChannel>>();
    loop.post(
        () -> {
          isClosed = true;
          List.copyOf(tasks).forEach(task -> task.fail(Errors.closed()));
          session.close(() -> channels.complete(members.close()));
        });
    try {
      for (ManagedChannel channel : channels.get(CLOSE_TIMEOUT_S, TimeUnit.SECONDS)) {
        channel.awaitTermination(CLOSE_TIMEOUT_S, TimeUnit.SECONDS);
      }
    } catch (InterruptedException e) {
      Thread.currentThread().interrupt();
    } catch (ExecutionException | TimeoutException e) {
      // The end of the loop closes the sockets too.
    }
    loop.stop();
  }

  boolean isClosed() {
    return isClosed;
  }

  /** Returns whether a call has failed only because its own time was up. */
  static boolean isTimeout(KeelException error) {
    return error.getCause() instanceof TimeoutException;
  }

  /** Starts a call of the client itself, and passes either its reply or its error. */
  <T> void submitOwn(Request request, Parser<T> parser, BiConsumer<T, KeelException> then) {
    submitOwn(request, timeoutUs, parser, then);
  }

  <T> void submitOwn(
      Request request, long callTimeoutUs, Parser<T> parser, BiConsumer<T, KeelException> then) {
    submit(request, callTimeoutUs)
        .reply()
        .thenApply(bytes -> Rpc.parse(parser, bytes))
        .whenCompleteAsync(
            (reply, error) ->
                then.accept(reply, error == null ? null : (KeelException) error.getCause()),
            loop);
  }

  /** Sends a request to this member, without retries. The callback never runs after the close. */
  void sendOnce(
      Member member,
      Connection connection,
      Rpc rpc,
      byte[] request,
      long limitUs,
      Consumer<Exchange> onEnd) {
    Consumer<Exchange> unlessClosed =
        exchange -> {
          if (!isClosed) {
            onEnd.accept(exchange);
          }
        };
    if (!isClosed) {
      new Exchange(member, connection, unlessClosed)
          .start(
              rpc,
              request,
              rpc == Rpc.AUTH_STATUS ? Rpc.newMetadata() : login.newMetadata(),
              limitUs);
    }
  }

  /** Adds a task. If the client is closed, it fails the task and returns false. */
  boolean add(Task task) {
    if (isClosed) {
      task.fail(Errors.closed());
      return false;
    }
    tasks.add(task);
    long nowUs = Time.nowUs();
    scheduleTick(nowUs, TICK_US);
    discovery.onUse(nowUs);
    return true;
  }

  void remove(Task task) {
    tasks.remove(task);
  }

  void onCallEnd(Call call) {
    tasks.remove(call);
    calls--;
    callsBytes -= call.request.bytes().length;
  }

  /** Looks for the leader again if the error of a call or stream suggests a change. */
  void noteFailure(Member member, Failure failure) {
    Retry retry = failure.retry();
    if (retry != Retry.AT_OTHER_MEMBER
        && retry != Retry.AT_OTHER_ADDRESS
        && retry != Retry.AT_OTHER_CLUSTER) {
      return;
    }
    if (retry == Retry.AT_OTHER_MEMBER && failure.isFromMember() && member.isCandidate()) {
      silence.noteNoLeader(member);
    }
    if (member.id == members.leaderId) {
      members.leaderId = 0;
    }
    discovery.refreshSoon();
  }

  private void start(Call call) {
    calls++;
    callsBytes += call.request.bytes().length;
    // The client's own calls must go on, because the others may be waiting for them.
    boolean isOwn =
        switch (call.request.kind()) {
          case LOGIN, OPEN, RENEWAL -> true;
          default -> false;
        };
    if (!isOwn && calls > 1 && (calls > CALLS_MAX || callsBytes > CALLS_BYTES_MAX)) {
      call.fail(
          new KeelException.Unavailable(
              "the client has 100,000 calls or 256 MiB of requests in progress: wait for some"));
    } else if (add(call)) {
      call.start();
    }
  }

  /** The failed step may have left any task without its next one, so all of them end. */
  private void onLoopFailure(Throwable cause) {
    String text = Errors.explainOwnFailure(cause);
    if (!text.equals(loggedFailure)) {
      loggedFailure = text;
      LOG.error("All running calls, watches and leases end, because {}", text, cause);
    }
    for (Task task : List.copyOf(tasks)) {
      // Each has a step of its own, in case it fails too.
      loop.post(
          () -> {
            if (tasks.remove(task)) {
              task.fail(new KeelException(text, cause));
            }
          });
    }
  }

  private void scheduleTick(long nowUs, long delayUs) {
    if (tick != null) {
      if (tickDueUs <= nowUs + delayUs) {
        return;
      }
      tick.cancel(false);
    }
    tickDueUs = nowUs + delayUs;
    tick = loop.schedule(delayUs, this::onTick);
  }

  private void onTick() {
    tick = null;
    long nowUs = Time.nowUs();
    if (isClosed) {
      return;
    }
    // After a pause, as for garbage collection, the replies may be waiting in the sockets.
    hasSkippedTick = !hasSkippedTick && nowUs > tickDueUs + TICK_US;
    if (hasSkippedTick) {
      scheduleTick(nowUs, TICK_US);
      return;
    }
    boolean hasWatch = false;
    boolean isBusy = false;
    for (Task task : List.copyOf(tasks)) {
      if (tasks.contains(task)) {
        task.check(nowUs);
      }
      if (task instanceof WatchStream watch) {
        hasWatch = true;
        isBusy |= !watch.isEstablished();
      }
    }
    isBusy |= silence.check(nowUs) || calls > 0;
    if (isBusy || hasWatch) {
      scheduleTick(nowUs, isBusy ? TICK_US : IDLE_TICK_US);
    }
  }
}
