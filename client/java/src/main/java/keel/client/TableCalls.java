package keel.client;

import java.time.Duration;
import java.util.List;
import java.util.Optional;
import java.util.function.Function;
import keel.client.errors.KeelException;
import keel.client.internal.Request;
import keel.client.internal.Request.Kind;
import keel.client.internal.Rpc;
import keel.client.internal.Time;
import keel.client.internal.api.AwaitTaskRequest;
import keel.client.internal.api.AwaitTaskResponse;
import keel.client.internal.api.CreateTableRequest;
import keel.client.internal.api.DropTableRequest;
import keel.client.internal.api.Index;
import keel.client.internal.api.ListTablesRequest;
import keel.client.internal.api.QueryRequest;
import keel.client.internal.api.QueryResponse;
import keel.client.internal.api.RequestOp;
import keel.client.internal.api.TablesResponse;
import keel.client.internal.api.TxnRequest;
import keel.client.internal.api.TxnResponse;
import org.slf4j.Logger;
import org.slf4j.LoggerFactory;

/** The calls on tables and queues that may take several requests. Each of them blocks. */
final class TableCalls {
  private static final Logger LOG = LoggerFactory.getLogger(TableCalls.class);
  private static final long TASK_WAIT_US_MAX = 10_000_000;
  private static final long POLL_PAUSE_MS_MIN = 10;
  private static final long POLL_PAUSE_MS_MAX = 1_000;

  private TableCalls() {}

  /** Creates a table or a queue, and waits until the indexes of the request are complete. */
  static void create(Caller caller, CreateTableRequest definition) {
    var list = ListTablesRequest.newBuilder().setName(definition.getName()).build();
    long pauseMs = POLL_PAUSE_MS_MIN;
    TablesResponse reply =
        call(caller, new Request(Rpc.CREATE_TABLE, Kind.REPEATABLE_WRITE, definition));
    while (isBuilding(definition, reply)) {
      Caller.sleep(pauseMs);
      pauseMs = Math.min(2 * pauseMs, POLL_PAUSE_MS_MAX);
      reply = call(caller, new Request(Rpc.LIST_TABLES, Kind.SCAN, list));
    }
    List<Index> existing = reply.getTables(0).getIndexesList();
    for (Index wanted : definition.getIndexesList()) {
      if (!contains(existing, wanted)) {
        LOG.warn(
            "The index {} of the table {} was dropped: stop declaring it, or call rebuildIndexes",
            wanted.getFieldsList(),
            definition.getName());
      }
    }
  }

  static void rebuild(Caller caller, CreateTableRequest definition) {
    create(caller, definition.toBuilder().setRevive(true).build());
  }

  static void dropIndex(Caller caller, String table, boolean isUnique, String[] fields) {
    DropTableRequest.Builder drop = DropTableRequest.newBuilder().setName(table);
    drop.getIndexBuilder().addAllFields(List.of(fields)).setUnique(isUnique);
    call(caller, new Request(Rpc.DROP_TABLE, Kind.WRITE, drop.build()));
  }

  static <T> RowPage<T> query(Caller caller, Table<T> table, Query query) {
    QueryRequest.Builder request = query.encode(table, caller.values(), null);
    Function<QueryRequest, QueryResponse> read =
        page -> {
          var txn =
              TxnRequest.newBuilder().addSuccess(RequestOp.newBuilder().setRequestQuery(page));
          TxnResponse reply = caller.call(Operation.txn(txn.build()));
          // The next pages are built from the same request.
          if (page.getRevision() == 0) {
            request.setRevision(reply.getHeader().getRevision());
          }
          return reply.getResponses(0).getResponseQuery();
        };
    return table.readPages(caller.values(), request, read, List.of());
  }

  static <T> Optional<Task<T>> claim(Caller caller, TaskQueue<T> queue, Duration wait) {
    long deadlineUs = Time.nowUs() + Time.toUs(wait);
    Optional<Task<T>> task = caller.call(Operation.claim(caller.values(), queue));
    while (task.isEmpty() && Time.nowUs() + 1000 < deadlineUs) {
      if (awaitTask(caller, queue, deadlineUs - Time.nowUs())) {
        task = caller.call(Operation.claim(caller.values(), queue));
      }
    }
    return task;
  }

  /** Waits for one round, and returns whether a task is due. */
  static boolean awaitTask(Caller caller, TaskQueue<?> queue, long waitUsMax) {
    long waitUs = Math.max(0, Math.min(TASK_WAIT_US_MAX, waitUsMax));
    var wait = AwaitTaskRequest.newBuilder().setQueue(queue.name()).setWaitMs(waitUs / 1000);
    var request = new Request(Rpc.AWAIT_TASK, Kind.WAIT, wait.build());
    return caller
        .withTimeoutUs(caller.timeoutUs() + waitUs)
        .call(Operation.of(request, AwaitTaskResponse.parser()))
        .getIsDue();
  }

  private static TablesResponse call(Caller caller, Request request) {
    return caller.call(Operation.of(request, TablesResponse.parser()));
  }

  private static boolean isBuilding(CreateTableRequest definition, TablesResponse reply) {
    boolean isBuilding = false;
    for (Index index : reply.getTables(0).getIndexesList()) {
      boolean isWanted = definition.hasQueue() || contains(definition.getIndexesList(), index);
      if (isWanted && index.getState() == Index.State.FAILED) {
        throw new KeelException.InvalidArgument(
            "the index %s of the table %s has failed: correct the rows, and call rebuildIndexes: %s"
                .formatted(index.getFieldsList(), definition.getName(), index.getFailure()));
      }
      isBuilding |= isWanted && index.getState() == Index.State.BUILDING;
    }
    return isBuilding;
  }

  private static boolean contains(List<Index> indexes, Index index) {
    return indexes.stream()
        .filter(each -> each.getUnique() == index.getUnique())
        .anyMatch(each -> each.getFieldsList().equals(index.getFieldsList()));
  }
}
