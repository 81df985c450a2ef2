package keel.client.internal;

import com.google.protobuf.ByteString;
import java.util.List;
import java.util.function.Consumer;
import keel.client.errors.KeelException;
import keel.client.internal.etcdserverpb.RangeRequest;
import keel.client.internal.etcdserverpb.RangeResponse;
import keel.client.internal.etcdserverpb.WatchCreateRequest;
import keel.client.internal.mvccpb.Event;

/**
 * Notices when the key of a lock's holder is gone. It runs on the loop, and any thread may start
 * and stop it.
 */
public final class KeyMonitor implements WatchStream.Sink {
  // Most locks are released within this time, and so cost no watch.
  private static final long DELAY_US = 100_000;
  private static final long RETRY_US = 1_000_000;
  private static final long TIMEOUT_US = 10_000_000;

  private final Dispatcher dispatcher;
  private final ByteString key;
  private final long createRevision;
  private final HomeCluster home;
  private final Consumer<KeelException> onChanged;
  private final Runnable onGone;
  private volatile boolean isStopped;
  private WatchStream watch;

  /**
   * Creates a monitor that calls {@code onGone}, or {@code onChanged} after a restore, on the loop.
   */
  public KeyMonitor(
      Dispatcher dispatcher,
      ByteString key,
      long createRevision,
      HomeCluster home,
      Consumer<KeelException> onChanged,
      Runnable onGone) {
    this.dispatcher = dispatcher;
    this.key = key;
    this.createRevision = createRevision;
    this.home = home;
    this.onChanged = onChanged;
    this.onGone = onGone;
  }

  /** Starts to watch the key. */
  public void start() {
    dispatcher.loop.post(() -> dispatcher.loop.schedule(DELAY_US, this::read));
  }

  /** Ends the watch. */
  public void stop() {
    isStopped = true;
    dispatcher.loop.post(
        () -> {
          if (watch != null) {
            watch.close();
          }
        });
  }

  private void read() {
    if (!isStopped) {
      var message = RangeRequest.newBuilder().setKey(key).setKeysOnly(true).build();
      var request = new Request(Rpc.RANGE, Request.Kind.READ, message);
      dispatcher.submitOwn(request, TIMEOUT_US, RangeResponse.parser(), this::onRead);
    }
  }

  private void onRead(RangeResponse reply, KeelException error) {
    KeelException changed = error == null ? home.checkLease(reply.getHeader()) : null;
    if (error != null) {
      onEnd(error);
    } else if (changed != null) {
      onChanged.accept(changed);
    } else if (reply.getKvsCount() == 0 || reply.getKvs(0).getCreateRevision() != createRevision) {
      onGone.run();
    } else if (!isStopped) {
      long next = reply.getHeader().getRevision() + 1;
      var request = WatchCreateRequest.newBuilder().setKey(key).setStartRevision(next).build();
      watch =
          new WatchStream(dispatcher, request, reply.getHeader().getClusterId(), TIMEOUT_US, this);
      watch.start();
    }
  }

  @Override
  public void onEstablished() {}

  @Override
  public boolean onEvents(List<Event> events) {
    if (events.stream().anyMatch(event -> event.getType() == Event.EventType.DELETE)) {
      onGone.run();
    }
    return true;
  }

  @Override
  public void onEnd(KeelException error) {
    if (!isStopped) {
      dispatcher.loop.schedule(RETRY_US, this::read);
    }
  }
}
