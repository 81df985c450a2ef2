package keel.client;

import static org.junit.jupiter.api.Assertions.assertEquals;
import static org.junit.jupiter.api.Assertions.assertThrows;
import static org.junit.jupiter.api.Assertions.assertTrue;

import com.fasterxml.jackson.annotation.JsonIgnore;
import com.fasterxml.jackson.databind.ObjectMapper;
import com.google.protobuf.ByteString;
import java.time.Instant;
import java.time.LocalDate;
import java.time.LocalDateTime;
import java.time.OffsetDateTime;
import java.time.ZonedDateTime;
import java.util.ArrayList;
import java.util.Date;
import java.util.List;
import java.util.Map;
import java.util.Optional;
import java.util.Set;
import keel.client.errors.KeelException;
import org.junit.jupiter.api.Test;

class ValuesTest {
  private final Values values = new Values(null);

  record Order(String user, Instant at, List<Integer> items) {}

  private <T> T decode(String text, Class<T> type) {
    return values.decode(ByteString.copyFromUtf8("the/key"), ByteString.copyFromUtf8(text), type);
  }

  @Test
  void jsonHasSortedFieldsAndPlainUtf8AsInLibkeel() {
    var order = new Order("Zoë 😀", Instant.EPOCH, List.of(1, 2));
    String json = "{\"at\":\"1970-01-01T00:00:00Z\",\"items\":[1,2],\"user\":\"Zoë 😀\"}";
    assertEquals(json, values.encode(order).toStringUtf8());
    assertEquals(order, decode(json.replace("}", ",\"newer\":1}"), Order.class));
  }

  @Test
  void timesAreCutToMicroseconds() {
    String fine = "2024-05-06T07:08:09.123456789Z";
    for (Object time :
        List.of(Instant.parse(fine), OffsetDateTime.parse(fine), ZonedDateTime.parse(fine))) {
      assertEquals("2024-05-06T07:08:09.123456Z", values.encode(time).toStringUtf8());
    }
    var order = new Order("ann", Instant.parse(fine), null);
    assertTrue(values.encode(order).toStringUtf8().contains("09.123456Z"));
  }

  @Test
  void anOptionalIsStoredAsItsValue() {
    assertEquals("text", values.encode(Optional.of("text")).toStringUtf8());
    assertThrows(KeelException.InvalidArgument.class, () -> values.encode(Optional.empty()));
  }

  static class Charge {
    public int cents = 5;
    transient long cache = System.nanoTime();
  }

  static class Fee extends Charge {}

  @SuppressWarnings("serial")
  static class Results extends ArrayList<String> {
    public int cursor = 7;
  }

  record Bill(Set<Charge> charges, Object extra) {}

  record Login(String user, @JsonIgnore String hash) {}

  @Test
  void aValueThatWouldChangeIsRefused() {
    for (Object value :
        List.of(
            new Bill(Set.of(new Fee()), null),
            new Bill(null, new Charge()),
            new Bill(null, Map.of(1, 2)),
            new Login("ann", "lost"),
            new Results(),
            Map.of(1, "a", "1", "b"),
            Map.of(new Charge(), 1),
            new double[] {Double.NaN},
            "\ud800")) {
      for (Object each : List.of(value, Map.of("nested", value))) {
        assertThrows(
            KeelException.InvalidArgument.class, () -> values.encode(each), each::toString);
      }
    }
    assertThrows(KeelException.InvalidArgument.class, () -> Key.encode("\ud800"));
    for (Class<?> type : List.of(LocalDateTime.class, LocalDate.class)) {
      assertThrows(KeelException.InvalidArgument.class, () -> decode("2024-05-06T07:08:09Z", type));
    }
  }

  @Test
  void ordinaryValuesPassTheCheck() {
    var other = new Charge();
    other.cents = 6;
    values.encode(new Bill(Set.of(new Charge(), other), Map.of("a", List.of(1L, 0.1f, ""))));
    values.encode(Map.of(1L, List.of(new Order("", Instant.now(), null), new Date(), new byte[0])));
    values.encode(new ObjectMapper().createObjectNode().put("a", 1L));
    assertEquals('5', decode(values.encode('5').toStringUtf8(), Character.class));
  }

  @Test
  void aCodecOfTheApplicationIsNotChecked() {
    var own = new Values(Codec.json(new ObjectMapper()));
    assertEquals("{\"user\":\"ann\"}", own.encode(new Login("ann", "lost")).toStringUtf8());
  }

  @Test
  void integersAreDecimalTextAndMayBePadded() {
    assertEquals("-9223372036854775808", values.encode(Long.MIN_VALUE).toStringUtf8());
    assertEquals(42, decode(Key.pad(42), int.class));
  }

  @Test
  void aValueOfAnotherTypeIsAnErrorThatNamesItsKey() {
    for (String text : List.of("", "+1", "1.5", " 1", "٣", "2147483648")) {
      var error =
          assertThrows(KeelException.InvalidArgument.class, () -> decode(text, Integer.class));
      assertTrue(error.getMessage().contains("the/key"), error.getMessage());
    }
    assertThrows(KeelException.InvalidArgument.class, () -> decode("{} {}", Order.class));
    assertThrows(
        KeelException.InvalidArgument.class,
        () -> values.decode(ByteString.EMPTY, ByteString.fromHex("ff"), String.class));
  }
}
