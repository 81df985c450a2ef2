package keel.client;

import static org.junit.jupiter.api.Assertions.assertEquals;
import static org.junit.jupiter.api.Assertions.assertThrows;
import static org.junit.jupiter.api.Assertions.assertTrue;

import com.google.protobuf.ByteString;
import java.time.Instant;
import java.util.List;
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
