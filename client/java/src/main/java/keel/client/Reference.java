package keel.client;

import com.fasterxml.jackson.annotation.JsonCreator;
import com.fasterxml.jackson.core.JsonGenerator;
import com.fasterxml.jackson.core.JsonStreamContext;
import com.fasterxml.jackson.databind.JsonSerializer;
import com.fasterxml.jackson.databind.SerializerProvider;
import com.fasterxml.jackson.databind.annotation.JsonSerialize;
import java.io.IOException;
import java.util.List;
import java.util.Objects;

/**
 * The number of a row, which {@link Transaction#insert} returns. Before the commit, it can only be
 * an id, the value of a top-level field in a row or task, or a value of {@link Query#where}, in
 * that transaction. It is stored as an integer, and a field of this type reads any integer.
 *
 * <pre>{@code
 * record Shipment(Reference order) {}
 *
 * keel.transact(txn -> txn.enqueue(shipping, new Shipment(txn.insert(orders, order))));
 * }</pre>
 */
@JsonSerialize(using = Reference.Writer.class)
public final class Reference extends PendingNumber {
  // This identifies the run of the transaction.
  private final Object owner;
  final int insert;

  /** Collects the fields of one JSON object that refer to inserts of the owner. */
  record Fields(Object owner, List<keel.client.internal.api.Reference> found) {}

  Reference(Object owner, int insert) {
    this.owner = owner;
    this.insert = insert;
  }

  /** Returns a reference to a row whose number is known. */
  @JsonCreator(mode = JsonCreator.Mode.DELEGATING)
  public static Reference of(long number) {
    var reference = new Reference(null, 0);
    reference.value = number;
    return reference;
  }

  boolean isPendingIn(Object run) {
    return value == null && owner == run;
  }

  @Override
  public boolean equals(Object other) {
    return this == other
        || (other instanceof Reference reference && value != null && value.equals(reference.value));
  }

  @Override
  public int hashCode() {
    return Objects.hashCode(value);
  }

  static final class Writer extends JsonSerializer<Reference> {
    @Override
    public void serialize(Reference reference, JsonGenerator out, SerializerProvider provider)
        throws IOException {
      if (reference.value != null) {
        out.writeNumber(reference.value);
        return;
      }
      JsonStreamContext place = out.getOutputContext();
      if (!(provider.getAttribute(Fields.class) instanceof Fields fields)
          || !reference.isPendingIn(fields.owner)
          || !(place.inObject() && place.getParent().inRoot())) {
        throw new IOException(
            "a reference has no number before the commit: use it only as an id, as a top-level"
                + " field of a row or task, or in Query.where, in the same run of its transaction");
      }
      fields.found.add(
          keel.client.internal.api.Reference.newBuilder()
              .setField(place.getCurrentName())
              .setInsert(reference.insert)
              .build());
      // The cluster replaces this value.
      out.writeNumber(0);
    }
  }
}
