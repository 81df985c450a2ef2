package keel.client;

import com.google.protobuf.ByteString;
import java.util.function.Function;
import keel.client.errors.KeelException;
import keel.client.internal.api.AddRequest;
import keel.client.internal.api.RequestOp;
import keel.client.internal.etcdserverpb.DeleteRangeRequest;
import keel.client.internal.etcdserverpb.RangeRequest;

/** One operation of a {@link Txn}. It does the same as the client's method of the same name. */
public final class Op {
  private final Function<Values, RequestOp.Builder> encode;

  Op(Function<Values, RequestOp.Builder> encode) {
    this.encode = encode;
  }

  /** Reads a key. */
  public static Op get(CharSequence key) {
    return list(Range.key(key));
  }

  /** Reads a range, all in one reply. */
  public static Op list(Range range) {
    return read(range.toRequest());
  }

  /** Writes a key, and removes its TTL or lease. */
  public static Op put(CharSequence key, Object value) {
    return put(key, value, Expiry.never());
  }

  /** Writes a key with a TTL or lease. */
  public static Op put(CharSequence key, Object value, Expiry expiry) {
    return write(Key.encode(key), value, expiry, false);
  }

  /** Writes a key, or fails the whole transaction with {@link KeelException.AlreadyExists}. */
  public static Op create(CharSequence key, Object value, Expiry expiry) {
    return write(Key.encode(key), value, expiry, true);
  }

  /** Deletes a key. */
  public static Op delete(CharSequence key) {
    return delete(Range.key(key));
  }

  /** Deletes a range. */
  public static Op delete(Range range) {
    DeleteRangeRequest request = toDelete(range);
    return new Op(values -> RequestOp.newBuilder().setRequestDeleteRange(request));
  }

  /** Adds to a counter. */
  public static Op add(CharSequence key, long delta) {
    return add(key, delta, Bounds.NONE);
  }

  /** Adds to a counter, or fails the whole transaction with {@link KeelException.OutOfRange}. */
  public static Op add(CharSequence key, long delta, Bounds bounds) {
    AddRequest request =
        AddRequest.newBuilder()
            .setKey(Key.encode(key))
            .setDelta(delta)
            .setMin(bounds.min())
            .setMax(bounds.max())
            .build();
    return new Op(values -> RequestOp.newBuilder().setRequestAdd(request));
  }

  static Op read(RangeRequest request) {
    return new Op(values -> RequestOp.newBuilder().setRequestRange(request));
  }

  static DeleteRangeRequest toDelete(Range range) {
    RangeRequest keys = range.toPlainRequest("a delete");
    return DeleteRangeRequest.newBuilder()
        .setKey(keys.getKey())
        .setRangeEnd(keys.getRangeEnd())
        .build();
  }

  RequestOp encode(Values values) {
    return encode.apply(values).build();
  }

  private static Op write(ByteString key, Object value, Expiry expiry, boolean mustBeNew) {
    return new Op(
        values ->
            RequestOp.newBuilder()
                .setRequestPut(
                    expiry
                        .newPut()
                        .setKey(key)
                        .setValue(values.encode(value))
                        .setCreateOnly(mustBeNew)));
  }
}
