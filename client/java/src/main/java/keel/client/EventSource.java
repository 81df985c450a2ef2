package keel.client;

import java.util.List;
import java.util.Optional;
import java.util.concurrent.CompletableFuture;
import keel.client.errors.KeelException;
import keel.client.internal.Time;
import keel.client.internal.WatchStream;
import keel.client.internal.etcdserverpb.RangeRequest;
import keel.client.internal.etcdserverpb.WatchCreateRequest;
import keel.client.internal.mvccpb.Event.EventType;

/** Fills a {@link Watch} from a stream of the cluster. */
final class EventSource implements WatchStream.Sink {
  // The objects of one event take about this much memory beside its keys and values.
  static final int OVERHEAD_BYTES = 200;

  private final Values values;
  private final Watch<Event> watch;
  private final WatchStream stream;
  private final CompletableFuture<Void> established = new CompletableFuture<>();

  private EventSource(Caller caller, long clusterId, WatchCreateRequest request) {
    values = caller.values();
    watch = new Watch<>(caller.threads());
    stream = new WatchStream(caller.dispatcher(), request, clusterId, caller.timeoutUs(), this);
  }

  /** Opens a watch, and waits until a member has accepted it. */
  static Watch<Event> open(Caller caller, Range range, WatchOptions options) {
    RangeRequest keys = range.toPlainRequest("a watch");
    long deadlineUs = Time.nowUs() + caller.timeoutUs();
    long startRevision = options.startRevision;
    long clusterId = 0;
    if (startRevision == 0) {
      // The member of the watch may be behind, so its own revision could bring changes of the past.
      var read = RangeRequest.newBuilder().setKey(keys.getKey()).setCountOnly(true).build();
      var header = caller.call(Operation.range(read)).getHeader();
      startRevision = header.getRevision() + 1;
      clusterId = header.getClusterId();
    }
    var source =
        new EventSource(
            caller.withTimeoutUs(Math.max(0, deadlineUs - Time.nowUs())),
            clusterId,
            WatchCreateRequest.newBuilder()
                .setKey(keys.getKey())
                .setRangeEnd(keys.getRangeEnd())
                .setStartRevision(startRevision)
                .setPrevKv(options.hasPrevious)
                .build());
    source.watch.onClose(source.stream::close);
    source.stream.start();
    try {
      Caller.await(source.established);
    } catch (KeelException e) {
      source.watch.close();
      throw e;
    }
    return source.watch;
  }

  @Override
  public void onEstablished() {
    established.complete(null);
  }

  @Override
  public boolean onEvents(List<keel.client.internal.mvccpb.Event> events) {
    for (var event : events) {
      watch.add(
          new Event(
              event.getType() == EventType.PUT ? Event.Type.PUT : Event.Type.DELETE,
              new KeyValue(event.getKv(), values),
              event.hasPrevKv()
                  ? Optional.of(new KeyValue(event.getPrevKv(), values))
                  : Optional.empty()),
          event.getSerializedSize() + OVERHEAD_BYTES);
    }
    return watch.hasRoom(stream::resume);
  }

  @Override
  public void onEnd(KeelException error) {
    established.completeExceptionally(error);
    watch.fail(error);
  }
}
