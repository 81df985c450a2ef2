package keel.client;

import java.util.HashMap;
import java.util.Map;
import keel.client.errors.KeelException;
import keel.client.internal.api.UpdateRequest;

/**
 * A change of some top-level fields of a row, which keeps all others. The cluster checks the
 * expected values, and then sets, removes and adds, in this order. It is immutable.
 *
 * <pre>{@code
 * keel.update(orders, 7, new Update().expect("status", "new").set("status", "paid"));
 * }</pre>
 */
public final class Update {
  private final Map<String, Object> expected;
  private final Map<String, Object> set;
  // It has the fields to remove and to add to.
  private final UpdateRequest request;

  /** Begins an update that changes nothing. */
  public Update() {
    this(Map.of(), Map.of(), UpdateRequest.getDefaultInstance());
  }

  private Update(Map<String, Object> expected, Map<String, Object> set, UpdateRequest request) {
    this.expected = expected;
    this.set = set;
    this.request = request;
  }

  /**
   * Fails with {@link KeelException.NotAsExpected} unless the field has this text, integer or
   * boolean. The value null also matches a missing field.
   */
  public Update expect(String field, Object value) {
    return new Update(with(expected, field, value), set, request);
  }

  /** Sets a field. The value may be null. */
  public Update set(String field, Object value) {
    return new Update(expected, with(set, field, value), request);
  }

  /** Removes a field, if it exists. */
  public Update remove(String field) {
    return new Update(expected, set, request.toBuilder().addRemove(field).build());
  }

  /** Adds to an integer. A missing field counts as 0. */
  public Update add(String field, long delta) {
    return add(field, delta, Bounds.NONE);
  }

  /** Adds to an integer, or fails with {@link KeelException.OutOfRange}. */
  public Update add(String field, long delta, Bounds bounds) {
    UpdateRequest.Add.Builder add =
        UpdateRequest.Add.newBuilder()
            .setField(field)
            .setDelta(delta)
            .setMin(bounds.min())
            .setMax(bounds.max());
    return new Update(expected, set, request.toBuilder().addAdd(add).build());
  }

  /** The owner is that of {@link Values#toJson}. */
  UpdateRequest.Builder encode(RowType type, Object owner) {
    expected.forEach((field, value) -> type.check(field, value, null));
    set.forEach((field, value) -> type.checkStored(field, value, owner));
    request.getRemoveList().forEach(type::checkName);
    UpdateRequest.Builder update = request.toBuilder();
    for (UpdateRequest.Add.Builder add : update.getAddBuilderList()) {
      type.check(add.getField(), 0, null);
      add.setInitial(type.defaultOf(add.getField()));
    }
    Values.Json fields = type.complete.toJson(set, owner);
    return update
        .setExpected(type.complete.toJson(expected, null).text())
        .setSet(fields.text())
        .addAllReferences(fields.references());
  }

  private static Map<String, Object> with(Map<String, Object> fields, String name, Object value) {
    Map<String, Object> more = new HashMap<>(fields);
    more.put(name, value);
    return more;
  }
}
