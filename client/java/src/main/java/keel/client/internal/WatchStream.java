package keel.client.internal;

import io.grpc.CallOptions;
import io.grpc.ClientCall;
import io.grpc.Metadata;
import io.grpc.Status;
import java.util.ArrayList;
import java.util.List;
import keel.client.errors.KeelException;
import keel.client.internal.etcdserverpb.WatchCreateRequest;
import keel.client.internal.etcdserverpb.WatchProgressRequest;
import keel.client.internal.etcdserverpb.WatchRequest;
import keel.client.internal.etcdserverpb.WatchResponse;
import keel.client.internal.mvccpb.Event;

/**
 * One watch. If its stream breaks or its member falls silent, it goes on at another member, at the
 * revision after the last complete one. Any thread may call the public methods.
 */
public final class WatchStream implements Dispatcher.Task {
  // A member without a leader ends a stream with this header, so the watch moves on.
  private static final Metadata.Key<String> HAS_LEADER =
      Metadata.Key.of("hasleader", Metadata.ASCII_STRING_MARSHALLER);
  private static final byte[] PROGRESS_REQUEST =
      WatchRequest.newBuilder()
          .setProgressRequest(WatchProgressRequest.getDefaultInstance())
          .build()
          .toByteArray();
  // Without progress, the revision of an idle watch would fall behind the compactions.
  private static final long PROGRESS_INTERVAL_US = 10_000_000;
  // A message may have been ahead of a probe if it arrives within this time after it.
  private static final long BACKLOG_US = 2_000_000;

  private final Dispatcher dispatcher;
  private final WatchCreateRequest request;
  private final HomeCluster home;
  private final Sink sink;
  private final Dispatcher.Patience patience;
  private Stream stream;
  private Member failedAt;
  // When a member last served the watch, or else when it began.
  private long servedUs = Time.nowUs();
  private long nextRevision;
  private long deliveredRevision;
  private boolean isEstablished;
  private boolean isPaused;
  private boolean hasEnded;
  private int failures;
  private int stubbornFailures;
  private int moves;

  /** Receives the results of a watch. It is called on the loop, and must not block. */
  public interface Sink {
    /** Called once, when a member has accepted the watch. */
    void onEstablished();

    /** Takes whole revisions. If it returns false, the stream waits for {@link #resume}. */
    boolean onEvents(List<Event> events);

    /** Called last. */
    void onEnd(KeelException error);
  }

  /**
   * Creates a watch with a start revision, which comes from the cluster with this id, or 0 if that
   * is unknown. It fails unless a member accepts it in time.
   */
  public WatchStream(
      Dispatcher dispatcher,
      WatchCreateRequest request,
      long clusterId,
      long timeoutUs,
      Sink sink) {
    this.dispatcher = dispatcher;
    this.request = request;
    this.home = new HomeCluster(clusterId);
    this.sink = sink;
    this.patience = dispatcher.new Patience(timeoutUs);
    this.nextRevision = request.getStartRevision();
  }

  /** Opens the first stream. */
  public void start() {
    Runnable first =
        () -> {
          if (dispatcher.add(this)) {
            open();
          }
        };
    if (!dispatcher.loop.post(first)) {
      sink.onEnd(Errors.closed());
    }
  }

  /** Reads on after the sink has refused further events. */
  public void resume() {
    dispatcher.loop.post(
        () -> {
          if (isPaused) {
            isPaused = false;
            if (stream != null) {
              stream.readNext();
            }
          }
        });
  }

  /** Ends the watch. */
  public void close() {
    dispatcher.loop.post(() -> fail(new KeelException.Closed("the watch is closed")));
  }

  boolean isEstablished() {
    return isEstablished;
  }

  @Override
  public void check(long nowUs) {
    KeelException overdue = isEstablished ? null : patience.check(nowUs);
    if (overdue != null) {
      fail(overdue);
    } else if (stream != null) {
      stream.check(nowUs);
    }
  }

  @Override
  public void fail(KeelException error) {
    if (!hasEnded) {
      hasEnded = true;
      leaveStream();
      dispatcher.remove(this);
      sink.onEnd(error);
    }
  }

  private void open() {
    if (hasEnded) {
      return;
    }
    KeelException fenced = dispatcher.members.checkFenced(servedUs);
    if (fenced != null) {
      fail(fenced);
      return;
    }
    if (dispatcher.login.isNeeded()) {
      dispatcher.login.await(this::onLogin);
      return;
    }
    dispatcher.discovery.onUse(Time.nowUs());
    stream = new Stream(dispatcher.members.pick(false, failedAt));
    WatchCreateRequest.Builder create =
        request.toBuilder().setProgressNotify(true).setFragment(true);
    create.setStartRevision(nextRevision);
    stream.start(WatchRequest.newBuilder().setCreateRequest(create).build().toByteArray());
  }

  private void onLogin(KeelException error) {
    if (error == null) {
      open();
    } else if (error instanceof KeelException.Denied
        ? Errors.isUncheckedLogin(error)
        : isEstablished) {
      reopen();
    } else {
      fail(error);
    }
  }

  private void leaveStream() {
    if (stream != null) {
      failedAt = stream.member;
      stream.call.cancel("the watch has left this stream", null);
      stream = null;
    }
  }

  private void reopen() {
    leaveStream();
    // The first failure may concern only one member, so another one is tried at once.
    dispatcher.loop.schedule(failures == 0 ? 0 : Time.backoffUs(failures), this::open);
    failures++;
  }

  private void advance(long revision) {
    nextRevision = Math.max(nextRevision, revision + 1);
    failures = 0;
    stubbornFailures = 0;
    moves = 0;
  }

  /** The stream to one member. It ignores its messages once the watch has left it. */
  private final class Stream extends ClientCall.Listener<byte[]> {
    final Member member;
    final ClientCall<byte[], byte[]> call;
    private final int login = dispatcher.login.generation();
    private final long staysUntilUs = Time.nowUs() + Hedging.stayUs(moves);
    // The events of a revision that arrives in several messages.
    private List<Event> pieces = new ArrayList<>();
    private long progressUs = Time.nowUs();
    private long clusterId;
    private boolean isCreated;
    private boolean isReading;

    Stream(Member member) {
      this.member = member;
      this.call = member.watchConnection.newCall(Rpc.WATCH, CallOptions.DEFAULT);
    }

    void start(byte[] create) {
      Metadata metadata = dispatcher.login.newMetadata();
      metadata.put(HAS_LEADER, "true");
      clusterId = dispatcher.discovery.addClusterId(member, metadata);
      call.start(this, metadata);
      call.sendMessage(create);
      readNext();
    }

    void readNext() {
      if (!isPaused && !isReading) {
        isReading = true;
        call.request(1);
      }
    }

    void check(long nowUs) {
      dispatcher.silence.noteWatch(member);
      if (isCreated) {
        servedUs = nowUs;
      }
      if (member.isSilent
          && nowUs >= staysUntilUs
          && dispatcher.members.pickUsable(false, other -> false) != null) {
        moves++;
        leaveStream();
        open();
      } else if (isCreated && !isPaused && nowUs >= progressUs + PROGRESS_INTERVAL_US) {
        progressUs = nowUs;
        call.sendMessage(PROGRESS_REQUEST);
      }
    }

    @Override
    public void onMessage(byte[] message) {
      if (stream != this) {
        return;
      }
      if (Discovery.isForeign(message, clusterId)) {
        onFailure(Failure.FOREIGN_ANSWER);
        return;
      }
      isReading = false;
      member.noteAnswer();
      member.noteData(Time.nowUs() - BACKLOG_US);
      try {
        onReply(Rpc.parse(WatchResponse.parser(), message));
      } catch (KeelException e) {
        fail(e);
      }
      if (stream == this) {
        readNext();
      }
    }

    @Override
    public void onClose(Status status, Metadata trailers) {
      if (stream != this) {
        return;
      }
      if (status.isOk()) {
        reopen();
      } else {
        onFailure(Failure.of(status, trailers, true));
      }
    }

    private void onFailure(Failure failure) {
      member.noteFailure(failure);
      dispatcher.noteFailure(member, failure);
      patience.noteFailure(failure);
      stubbornFailures = failure.countStubborn(stubbornFailures);
      if (dispatcher.login.noteRefusal(failure, login)
          || (!failure.isRefusal() && stubbornFailures < Failure.STUBBORN_MAX)) {
        reopen();
      } else {
        fail(Errors.toException(failure, member));
      }
    }

    private void onReply(WatchResponse reply) {
      KeelException changed = home.checkWatch(reply.getHeader());
      if (changed != null) {
        fail(changed);
      } else if (reply.getCanceled()) {
        onCanceled(reply);
      } else if (reply.getCreated()) {
        isCreated = true;
        if (!isEstablished) {
          isEstablished = true;
          sink.onEstablished();
        }
      } else if (reply.getEventsCount() == 0 && !reply.getFragment() && pieces.isEmpty()) {
        advance(reply.getHeader().getRevision());
      } else {
        onEvents(reply);
      }
    }

    private void onEvents(WatchResponse reply) {
      for (Event event : reply.getEventsList()) {
        // No event is delivered twice, even if a faulty server repeats it.
        if (event.getKv().getModRevision() > deliveredRevision) {
          pieces.add(event);
        }
      }
      if (reply.getFragment() || pieces.isEmpty()) {
        return;
      }
      deliveredRevision = pieces.get(pieces.size() - 1).getKv().getModRevision();
      advance(deliveredRevision);
      isPaused = !sink.onEvents(pieces);
      pieces = new ArrayList<>();
    }

    private void onCanceled(WatchResponse reply) {
      if (reply.getCompactRevision() != 0) {
        fail(
            new KeelException.Compacted(
                ("the watch needs revision %d, but all below %d are compacted: read the keys again,"
                        + " and watch from the revision after that read")
                    .formatted(nextRevision, reply.getCompactRevision())));
      } else {
        Status status = Status.ABORTED.withDescription(reply.getCancelReason());
        onFailure(
            new Failure(status, reply.hasCancelDetails() ? reply.getCancelDetails() : null, true));
      }
    }
  }
}
