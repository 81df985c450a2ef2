package keel.client;

import java.util.List;
import java.util.Optional;
import keel.client.errors.KeelException;
import keel.client.internal.api.ResponseOp;
import keel.client.internal.api.ResponseOp.ResponseCase;
import keel.client.internal.api.TxnResponse;

/** The result of a {@link Txn}. An index counts, from 0, the operations of the list that ran. */
public final class TxnResult {
  final TxnResponse reply;
  private final Values values;

  TxnResult(TxnResponse reply, Values values) {
    this.reply = reply;
    this.values = values;
  }

  /** Returns whether all conditions held. */
  public boolean succeeded() {
    return reply.getSucceeded();
  }

  /** Returns the revision of the store after the transaction. */
  public long revision() {
    return reply.getHeader().getRevision();
  }

  /** Returns the key that a get has read. */
  public Optional<KeyValue> get(int index) {
    return list(index).stream().findFirst();
  }

  /** Returns the keys that a list has read. */
  public List<KeyValue> list(int index) {
    return replyOf(index, ResponseCase.RESPONSE_RANGE, "get or list")
        .getResponseRange()
        .getKvsList()
        .stream()
        .map(stored -> new KeyValue(stored, values))
        .toList();
  }

  /** Returns the number of keys that a delete has removed. */
  public long deleted(int index) {
    return replyOf(index, ResponseCase.RESPONSE_DELETE_RANGE, "delete")
        .getResponseDeleteRange()
        .getDeleted();
  }

  /** Returns the value of a counter after an add. */
  public long counter(int index) {
    return replyOf(index, ResponseCase.RESPONSE_ADD, "add").getResponseAdd().getValue();
  }

  private ResponseOp replyOf(int index, ResponseCase wanted, String name) {
    if (index < 0
        || index >= reply.getResponsesCount()
        || reply.getResponses(index).getResponseCase() != wanted) {
      throw new KeelException.InvalidArgument(
          "the list \"%s\", which has run, has no %s at index %d"
              .formatted(succeeded() ? "then" : "otherwise", name, index));
    }
    return reply.getResponses(index);
  }
}
