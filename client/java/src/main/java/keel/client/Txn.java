package keel.client;

import java.util.Arrays;
import java.util.List;
import java.util.stream.Stream;
import keel.client.internal.api.TxnRequest;

/**
 * One atomic step of the cluster: if all conditions hold it runs one list of operations, and
 * otherwise the other one. It is immutable. {@link KeelClient#transact} is usually easier.
 *
 * <pre>{@code
 * keel.commit(
 *     Txn.when(Condition.value("stock").isEqualTo(10))
 *         .then(Op.put("stock", 9), Op.put("orders/1", "a teapot"))
 *         .otherwise(Op.get("stock")));
 * }</pre>
 */
public final class Txn {
  private final List<Condition> conditions;
  private final List<Op> success;
  private final List<Op> failure;

  private Txn(List<Condition> conditions, List<Op> success, List<Op> failure) {
    this.conditions = conditions;
    this.success = success;
    this.failure = failure;
  }

  /** Begins a transaction with these conditions. */
  public static Txn when(Condition... conditions) {
    return new Txn(List.of(conditions), List.of(), List.of());
  }

  /** Returns a transaction without conditions. */
  public static Txn of(Op... operations) {
    return when().then(operations);
  }

  /** Returns a copy that also runs these operations if all conditions hold. */
  public Txn then(Op... operations) {
    return new Txn(conditions, join(success, operations), failure);
  }

  /** Returns a copy that also runs these operations if a condition does not hold. */
  public Txn otherwise(Op... operations) {
    return new Txn(conditions, success, join(failure, operations));
  }

  TxnRequest encode(Values values) {
    TxnRequest.Builder request = TxnRequest.newBuilder();
    conditions.forEach(condition -> request.addCompare(condition.encode(values)));
    success.forEach(operation -> request.addSuccess(operation.encode(values)));
    failure.forEach(operation -> request.addFailure(operation.encode(values)));
    return request.build();
  }

  private static List<Op> join(List<Op> first, Op[] second) {
    return Stream.concat(first.stream(), Arrays.stream(second)).toList();
  }
}
