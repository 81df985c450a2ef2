package keel.client.config;

import static org.junit.jupiter.api.Assertions.assertArrayEquals;
import static org.junit.jupiter.api.Assertions.assertEquals;
import static org.junit.jupiter.api.Assertions.assertThrows;

import com.fasterxml.jackson.annotation.JsonProperty;
import com.google.protobuf.ByteString;
import java.time.Duration;
import java.util.HashMap;
import java.util.List;
import java.util.Map;
import java.util.Optional;
import java.util.concurrent.TimeUnit;
import org.junit.jupiter.api.Test;

class BindingTest {
  record Database(String host, @JsonProperty(required = true) int port) {
    Database {
      if (port == 1) {
        throw new IllegalArgumentException("the port is reserved");
      }
    }
  }

  record Shop(
      String release,
      @JsonProperty("max_size") long maxSize,
      double share,
      boolean open,
      TimeUnit unit,
      Duration pause,
      byte[] logo,
      List<Database> replicas,
      Map<String, Integer> limits,
      Database db) {}

  static final class Bean {
    public Map<String, String> names = Map.of();
    private int limit = 7;
    private String mode = "slow";

    public void setLimit(int limit) {
      this.limit = limit;
    }

    public void setMode(String mode) {
      this.mode = mode;
    }
  }

  static RawConfig keys(String... pairs) {
    Map<ByteString, ByteString> keys = new HashMap<>();
    for (int i = 0; i < pairs.length; i += 2) {
      keys.put(ByteString.copyFromUtf8(pairs[i]), ByteString.copyFromUtf8(pairs[i + 1]));
    }
    return new RawConfig(keys);
  }

  private static String reason(String... pairs) {
    return assertThrows(
            IllegalArgumentException.class, () -> Binding.bind("", keys(pairs), Shop.class))
        .getMessage();
  }

  @Test
  void theTypeOfAPropertyDecidesHowItsValueIsRead() {
    Shop shop =
        Binding.bind(
            "",
            keys(
                "release", "1.10",
                "max_size", "9007199254740993",
                "share", "1",
                "open", "true",
                "unit", "DAYS",
                "pause", "PT5S",
                "logo", "[1]",
                "replicas", "[{\"host\": \"r\", \"port\": 2}]",
                "limits/a", "3",
                "db/host", "007",
                "db/port", "5432",
                "unknown/key", "{"),
            Shop.class);
    assertArrayEquals(new byte[] {'[', '1', ']'}, shop.logo());
    assertEquals(
        new Shop(
            "1.10",
            9007199254740993L,
            1,
            true,
            TimeUnit.DAYS,
            Duration.ofSeconds(5),
            shop.logo(),
            List.of(new Database("r", 2)),
            Map.of("a", 3),
            new Database("007", 5432)),
        shop);
  }

  @Test
  void aBeanKeepsItsDefaultsForMissingKeys() {
    Bean bean = Binding.bind("", keys("mode", "true", "names/a", "1.10"), Bean.class);
    assertEquals(
        List.of(7, "true", Map.of("a", "1.10")), List.of(bean.limit, bean.mode, bean.names));
  }

  @Test
  void aReasonNamesTheKeyButNotTheValue() {
    for (String value : List.of("secret", "", "1.5", "007", "\"5\"", "null", "1 2", "4294967296")) {
      assertEquals(
          "the value of the key \"db/port\" does not fit the type int", reason("db/port", value));
    }
    assertEquals(
        "the value of the key \"open\" does not fit the type boolean", reason("open", "1"));
    assertEquals(
        "the value of the key \"limits\" does not fit the type Map<String,Integer>",
        reason("limits", "{\"secret\": \"x\"}"));
    assertEquals("the key \"db/port\" is missing", reason("db/host", "h"));
    assertEquals("db: the port is reserved", reason("db/port", "1"));
    assertEquals("the key \"db\" has a value and keys below it", reason("db", "1", "db/port", "2"));
  }

  @Test
  void nullFitsOnlyAnOptional() {
    assertEquals(
        "the value of the key \"db\" does not fit the type Database", reason("db", "null"));
    assertEquals(reason("db", "null"), reason("db", "{\"port\": null}"));
    assertEquals(reason("db", "null"), reason("db", "{\"port\": 2, \"host\": null}"));
    assertEquals(reason("replicas", "7"), reason("replicas", "[null]"));
    assertEquals(reason("limits/a", "x"), reason("limits/a", "null"));
    assertEquals(reason("pause", "x"), reason("pause", ""));

    record Spare(Optional<Integer> size, Optional<String> name, Optional<Database> db) {}
    assertEquals(
        new Spare(Optional.empty(), Optional.empty(), Optional.empty()),
        Binding.bind("", keys("size", "null", "db", "null"), Spare.class));
    assertEquals(
        new Spare(Optional.of(1), Optional.of("007"), Optional.of(new Database(null, 2))),
        Binding.bind("", keys("size", "1", "name", "007", "db/port", "2"), Spare.class));
  }

  @Test
  void aFieldHasEitherAValueOrKeysBelowIt() {
    assertEquals(
        "the key \"db\" has a value and keys below it", reason("db", "{}", "db/port", "2"));
    assertEquals(
        "the key \"release\" has a value and keys below it",
        reason("release", "a", "release/x", "b"));
  }

  @Test
  void aValueCannotAddPropertiesBesideItself() {
    assertEquals(
        "the value of the key \"limits\" does not fit the type Map<String,Integer>",
        reason("limits", "{}, \"release\": \"forged\""));
  }
}
