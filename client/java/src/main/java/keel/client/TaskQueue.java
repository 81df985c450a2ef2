package keel.client;

import java.time.Duration;
import java.util.Objects;
import keel.client.internal.Time;
import keel.client.internal.api.ClaimRequest;
import keel.client.internal.api.CreateTableRequest;
import keel.client.internal.api.EnqueueRequest;
import keel.client.internal.api.QueueSettings;
import keel.client.internal.api.RequestOp;

/**
 * The name of a queue, the type of its tasks' bodies, and its settings. It is immutable, so keep it
 * in a constant, and pass it to the calls of a {@link KeelClient} or a {@link Transaction}.
 *
 * @param <T> the type of the bodies, which are stored as JSON
 */
public final class TaskQueue<T> {
  private static final long CLAIM_MS = 30_000;

  final Class<T> type;
  final long claimMs;
  private final String name;
  private final QueueSettings settings;

  private TaskQueue(String name, Class<T> type, QueueSettings.Builder settings, long claimMs) {
    this.name = Objects.requireNonNull(name);
    this.type = Objects.requireNonNull(type);
    this.settings = settings.build();
    this.claimMs = claimMs;
  }

  /** Describes a queue. {@link KeelClient#createQueue} creates it. */
  public static <T> TaskQueue<T> of(String name, Class<T> type) {
    return new TaskQueue<>(name, type, QueueSettings.newBuilder(), CLAIM_MS);
  }

  /** Sets after how many attempts a task becomes a dead letter. The default, 36, takes a day. */
  public TaskQueue<T> withMaxAttempts(long attempts) {
    long checked = Range.positive("number of attempts", attempts);
    return new TaskQueue<>(name, type, settings.toBuilder().setMaxAttempts(checked), claimMs);
  }

  /** Sets the pause after a task's first failure, which then doubles. The default is a second. */
  public TaskQueue<T> withBackoff(Duration backoff) {
    long backoffMs = Expiry.toPositiveMs("backoff", backoff);
    return new TaskQueue<>(name, type, settings.toBuilder().setBackoffMs(backoffMs), claimMs);
  }

  /** Sets how long the claims through this object last. The default is 30 seconds. */
  public TaskQueue<T> withClaimDuration(Duration duration) {
    long durationMs = Expiry.toPositiveMs("duration of a claim", duration);
    return new TaskQueue<>(name, type, settings.toBuilder(), durationMs);
  }

  /** Returns the name. The keys of the tasks begin with it and a slash. */
  public String name() {
    return name;
  }

  CreateTableRequest toDefinition() {
    return CreateTableRequest.newBuilder().setName(name).setQueue(settings).build();
  }

  RequestOp toClaim() {
    return RequestOp.newBuilder()
        .setRequestClaim(ClaimRequest.newBuilder().setQueue(name).setDurationMs(claimMs))
        .build();
  }

  RequestOp toEnqueue(Values.Json body, Duration delay) {
    return RequestOp.newBuilder()
        .setRequestEnqueue(
            EnqueueRequest.newBuilder()
                .setQueue(name)
                .setBody(body.text())
                .addAllReferences(body.references())
                .setDelayMs(Time.toUs(delay) / 1000))
        .build();
  }
}
