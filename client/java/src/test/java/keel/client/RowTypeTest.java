package keel.client;

import static org.junit.jupiter.api.Assertions.assertEquals;
import static org.junit.jupiter.api.Assertions.assertThrows;
import static org.junit.jupiter.api.Assertions.assertTrue;

import com.fasterxml.jackson.annotation.JsonAnyGetter;
import com.fasterxml.jackson.annotation.JsonFormat;
import com.fasterxml.jackson.annotation.JsonInclude;
import com.fasterxml.jackson.annotation.JsonProperty;
import com.fasterxml.jackson.annotation.JsonTypeInfo;
import com.fasterxml.jackson.annotation.JsonUnwrapped;
import com.fasterxml.jackson.databind.JsonNode;
import com.fasterxml.jackson.databind.ObjectMapper;
import com.fasterxml.jackson.databind.PropertyNamingStrategies;
import com.google.protobuf.ByteString;
import java.math.BigDecimal;
import java.time.Duration;
import java.time.Instant;
import java.util.List;
import java.util.Map;
import java.util.Optional;
import keel.client.errors.KeelException;
import keel.client.internal.api.UpdateRequest;
import org.junit.jupiter.api.Test;
import org.junit.jupiter.api.function.Executable;

/** Tests what a table checks and encodes before anything is sent. */
class RowTypeTest {
  private static final Table<Order> ORDERS = Table.of("orders", Order.class);

  private final Values values = new Values(null);

  enum Colour {
    RED
  }

  record Line(String item, int count) {}

  record Order(
      String status,
      long cents,
      double weight,
      boolean paid,
      Colour colour,
      Instant at,
      Duration within,
      BigDecimal total,
      Reference parent,
      List<Line> lines,
      Optional<String> note,
      Object extra,
      @JsonProperty("user_id") Long user,
      @JsonFormat(shape = JsonFormat.Shape.STRING) long serial) {}

  private UpdateRequest.Builder encode(Update update) {
    return update.encode(ORDERS.typeIn(values), null);
  }

  private static void assertRefused(String field, Executable call) {
    String message = assertThrows(KeelException.InvalidArgument.class, call).getMessage();
    assertTrue(message.contains("field \"" + field + "\""), message);
  }

  @Test
  void anUnknownNameIsRefusedEverywhere() {
    assertRefused("user", () -> ORDERS.withUniqueIndex("status", "user").toDefinition(values));
    assertRefused("user", () -> ORDERS.toGet(values, 1, null, "user"));
    Query all = Query.all();
    for (Query query : List.of(all.and("user", null), all.orderBy("user"), all.fields("user"))) {
      assertRefused("user", () -> query.encode(ORDERS, values, null));
    }
    var none = new Update();
    for (Update update :
        List.of(
            none.set("user", 1),
            none.expect("user", 1),
            none.remove("user"),
            none.add("user", 1))) {
      assertRefused("user", () -> encode(update));
    }
  }

  @Test
  void aValueOfAnotherTypeIsRefusedEverywhere() {
    Map<String, List<Object>> misfits =
        Map.of(
            "status", List.of(3, true, List.of("new")),
            "cents", List.of("3", 1.5, true),
            "paid", List.of("true", 1),
            "colour", List.of("BLUE", 0),
            "at", List.of("soon", 5),
            "parent", List.of("x"),
            "lines", List.of("x", List.of(Map.of("item", 3)), List.of(Map.of("count", 1L << 40))),
            "note", List.of(3),
            "serial", List.of(3));
    misfits.forEach(
        (field, all) -> {
          for (Object value : all) {
            assertRefused(field, () -> encode(new Update().set(field, value)));
            assertRefused(field, () -> encode(new Update().expect(field, value)));
            assertRefused(field, () -> Query.where(field, value).encode(ORDERS, values, null));
            Query bounded = Query.all().below(value).orderBy(field);
            assertRefused(field, () -> bounded.encode(ORDERS, values, null));
          }
        });
    assertRefused("cents", () -> encode(new Update().set("cents", null)));
    assertRefused("status", () -> encode(new Update().add("status", 1)));
  }

  @Test
  void valuesThatFitPass() {
    encode(
        new Update()
            .expect("cents", null)
            .set("status", null)
            .set("cents", Reference.of(3))
            .set("weight", 2)
            .set("colour", "RED")
            .set("at", Instant.now())
            .set("within", Duration.ZERO)
            .set("total", BigDecimal.TEN)
            .set("parent", 7)
            .set("lines", List.of(new Line("tea", 1), Map.of("item", "cup")))
            .set("note", Optional.empty())
            .set("extra", List.of(1, "a"))
            .set("serial", "3")
            .add("user_id", 1));
  }

  static class Open {
    public int known;
    @JsonAnyGetter public Map<String, Object> others;
  }

  static class Flat {
    @JsonUnwrapped public Line line;
  }

  @JsonTypeInfo(use = JsonTypeInfo.Id.NAME)
  static class Base {
    public int known;
  }

  @Test
  void aTypeWithoutFixedFieldsChecksNothing() {
    for (Class<?> type :
        List.of(Map.class, JsonNode.class, Object.class, Open.class, Flat.class, Base.class)) {
      new Update().set("any", 1).remove("other").encode(values.rowType(type), null);
    }
  }

  record Account(long userId, String note) {}

  @Test
  void theMapperOfTheApplicationNamesTheFieldsButDropsNoValue() {
    var mapper =
        new ObjectMapper()
            .setPropertyNamingStrategy(PropertyNamingStrategies.SNAKE_CASE)
            .setDefaultPropertyInclusion(JsonInclude.Include.NON_DEFAULT);
    RowType type = new Values(Codec.json(mapper)).rowType(Account.class);
    assertRefused("userId", () -> new Update().set("userId", 0).encode(type, null));
    var request = new Update().expect("note", null).set("user_id", 0).encode(type, null);
    assertEquals("{\"note\":null}", request.getExpected());
    assertEquals("{\"user_id\":0}", request.getSet());
    assertEquals("{\"user_id\":0}", type.complete.toJson(new Account(0, null), null).text());
  }

  @Test
  void timesInQueriesAndUpdatesHaveMicroseconds() {
    Instant time = Instant.parse("2024-05-06T07:08:09.123456789Z");
    String json = "\"2024-05-06T07:08:09.123456Z\"";
    var query = Query.where("at", time).orderBy("at").atLeast(time).encode(ORDERS, values, null);
    var update = encode(new Update().expect("at", time).set("at", time));
    assertEquals(json, query.getAtLeast());
    for (String object : List.of(query.getEqual(), update.getExpected(), update.getSet())) {
      assertEquals("{\"at\":" + json + "}", object);
    }
  }

  @Test
  void eachKeyHasOneIdWhoseTextLeadsBackToIt() {
    String tooLarge = "9223372036854775808";
    Map<String, Object> ids =
        Map.ofEntries(
            Map.entry(Key.pad(0), 0L),
            Map.entry(Key.pad(Long.MAX_VALUE), Long.MAX_VALUE),
            Map.entry("42", "=42"),
            Map.entry("=42", "==42"),
            Map.entry("042", "042"),
            Map.entry("-1", "-1"),
            Map.entry("=", "="),
            Map.entry(tooLarge, tooLarge),
            Map.entry("0" + tooLarge, "0" + tooLarge));
    ids.forEach(
        (key, id) -> {
          assertEquals(id, RowId.decode(ByteString.copyFromUtf8(key), List.of()));
          assertEquals(key, RowId.encode(id.toString(), null).toStringUtf8());
        });
    ByteString binary = ByteString.fromHex("ff");
    assertEquals(binary, RowId.encode(RowId.decode(binary, List.of()), null));
  }
}
