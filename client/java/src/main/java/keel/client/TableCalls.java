package keel.client;

import java.time.Duration;
import java.util.List;
import java.util.Optional;
import keel.client.errors.KeelException;
import keel.client.internal.Request;
import keel.client.internal.Request.Kind;
import keel.client.internal.Rpc;
import keel.client.internal.Time;
import keel.client.internal.api.ClaimRequest;
import keel.client.internal.api.ClaimResponse;
import keel.client.internal.api.CreateTableRequest;
import keel.client.internal.api.Index;
import keel.client.internal.api.ListTablesRequest;
import keel.client.internal.api.TablesResponse;

/** The calls of the service keel.api.Tables. Each may take several requests, and blocks. */
final class TableCalls {
  private static final long CLAIM_WAIT_US_MAX = 10_000_000;
  private static final long POLL_PAUSE_MS_MIN = 10;
  private static final long POLL_PAUSE_MS_MAX = 1_000;

  private TableCalls() {}

  /** Creates a table or a queue, and waits until the indexes of the request are complete. */
  static void create(Caller caller, CreateTableRequest definition) {
    var list = ListTablesRequest.newBuilder().setName(definition.getName()).build();
    var request = new Request(Rpc.CREATE_TABLE, Kind.REPEATABLE_WRITE, definition);
    long pauseMs = POLL_PAUSE_MS_MIN;
    while (isBuilding(definition, caller.call(Operation.of(request, TablesResponse.parser())))) {
      Caller.sleep(pauseMs);
      pauseMs = Math.min(2 * pauseMs, POLL_PAUSE_MS_MAX);
      request = new Request(Rpc.LIST_TABLES, Kind.SCAN, list);
    }
  }

  static <T> Optional<Task<T>> claim(Caller caller, TaskQueue<T> queue, Duration wait) {
    long deadlineUs = Time.nowUs() + Time.toUs(wait);
    ClaimRequest.Builder claim =
        ClaimRequest.newBuilder().setQueue(queue.name()).setDurationMs(queue.claimMs);
    do {
      long waitUs = Math.max(0, Math.min(CLAIM_WAIT_US_MAX, deadlineUs - Time.nowUs()));
      var request = new Request(Rpc.CLAIM, Kind.CLAIM, claim.setWaitMs(waitUs / 1000).build());
      ClaimResponse reply =
          caller
              .withTimeoutUs(caller.timeoutUs() + waitUs)
              .call(Operation.of(request, ClaimResponse.parser()));
      if (reply.hasTask()) {
        return Optional.of(new Task<>(queue, reply.getTask(), caller.values()));
      }
    } while (Time.nowUs() + 1000 < deadlineUs);
    return Optional.empty();
  }

  private static boolean isBuilding(CreateTableRequest definition, TablesResponse reply) {
    boolean isBuilding = false;
    for (Index index : reply.getTables(0).getIndexesList()) {
      List<String> fields = index.getFieldsList();
      boolean isWanted =
          definition.hasQueue()
              || definition.getIndexesList().stream()
                  .anyMatch(wanted -> fields.equals(wanted.getFieldsList()));
      if (isWanted && index.getState() == Index.State.FAILED) {
        throw new KeelException.InvalidArgument(
            "the index %s of the table %s has failed: correct the rows, and create it again: %s"
                .formatted(fields, definition.getName(), index.getFailure()));
      }
      isBuilding |= isWanted && index.getState() == Index.State.BUILDING;
    }
    return isBuilding;
  }
}
