package keel.client;

import com.google.protobuf.ByteString;
import java.time.Duration;
import java.util.Optional;
import keel.client.errors.KeelException;
import keel.client.internal.api.RequestOp;
import keel.client.internal.api.SettleRequest;
import keel.client.internal.api.SettleRequest.Action;

/**
 * A task that this client has claimed. It is immutable.
 *
 * @param <T> the type of the body
 */
public final class Task<T> {
  // The cluster keeps at most this part of an error, and would refuse a huge request.
  private static final int ERROR_LENGTH_MAX = 1_000;

  private final TaskQueue<T> queue;
  private final keel.client.internal.api.Task claimed;
  private final Values values;

  Task(TaskQueue<T> queue, keel.client.internal.api.Task claimed, Values values) {
    this.queue = queue;
    this.claimed = claimed;
    this.values = values;
  }

  /** Returns the number that the enqueue has returned. */
  public long number() {
    return claimed.getNumber();
  }

  /**
   * Decodes the body.
   *
   * @throws KeelException.InvalidArgument if it does not have the type of the queue
   */
  public T body() {
    ByteString key = Table.prefixOf(queue.name()).concat(Key.encode(Key.pad(number())));
    return values.fromJson(key, claimed.getBodyBytes(), queue.type);
  }

  /** Returns how often the task has been claimed, including this time. */
  public long attempts() {
    return claimed.getAttempts();
  }

  /** Returns the error of the last attempt that has failed. */
  public Optional<String> lastError() {
    return Optional.of(claimed.getError()).filter(error -> !error.isEmpty());
  }

  /** Leaves out the body, which may be large or secret. */
  @Override
  public String toString() {
    return "task " + number() + " of the queue " + queue.name();
  }

  RequestOp toFinish() {
    return settle(Action.FINISH, SettleRequest.newBuilder());
  }

  RequestOp toExtend(Duration duration) {
    long durationMs = Expiry.toPositiveMs("duration of a claim", duration);
    return settle(Action.EXTEND, SettleRequest.newBuilder().setDurationMs(durationMs));
  }

  RequestOp toFail(String error) {
    String kept = error.substring(0, Math.min(error.length(), ERROR_LENGTH_MAX));
    return settle(Action.FAIL, SettleRequest.newBuilder().setError(kept));
  }

  RequestOp toRelease() {
    return settle(Action.RELEASE, SettleRequest.newBuilder());
  }

  private RequestOp settle(Action action, SettleRequest.Builder request) {
    request.setQueue(queue.name()).setNumber(number()).setClaim(claimed.getClaim());
    return RequestOp.newBuilder().setRequestSettle(request.setAction(action)).build();
  }
}
