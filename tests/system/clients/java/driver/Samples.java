import java.math.BigDecimal;
import java.math.BigInteger;
import java.time.Duration;
import java.time.Instant;
import java.time.LocalDate;
import java.time.LocalDateTime;
import java.time.OffsetDateTime;
import java.time.ZonedDateTime;
import java.util.Arrays;
import java.util.List;
import java.util.Map;
import java.util.Objects;
import java.util.Optional;
import java.util.TreeMap;
import java.util.UUID;
import keel.client.KeelClient;

/** The samples of ../../values_test.py in Java's types. */
final class Samples {
  enum Colour {
    RED,
    GREEN
  }

  @SuppressWarnings("serial")
  static final class Colours extends TreeMap<Integer, Colour> {}

  record All(
      String text,
      boolean flag,
      long integer,
      BigInteger big,
      double real,
      BigDecimal decimal,
      byte[] bytes,
      Colour colour,
      OffsetDateTime time,
      Instant utc,
      LocalDate date,
      Duration duration,
      UUID uuid,
      List<String> list,
      List<String> empty,
      Map<Integer, Colour> map,
      Optional<Integer> nothing) {
    All {
      empty = empty == null ? List.of() : empty;
    }
  }

  private static final All RECORD =
      new All(
          "\"\u00e9\" <\ud83d\ude00>",
          true,
          (1L << 53) + 1,
          new BigInteger("18446744073709551615"),
          0.1,
          new BigDecimal("12345678901234567890.10"),
          new byte[] {-1, 0, -2},
          Colour.GREEN,
          OffsetDateTime.parse("2024-05-06T07:08:09.123456+02:00"),
          Instant.parse("2024-05-06T07:08:00Z"),
          LocalDate.of(2024, 5, 6),
          Duration.ofMillis(90500),
          UUID.fromString("123e4567-e89b-12d3-a456-426614174000"),
          List.of("a", "b"),
          List.of(),
          Map.of(7, Colour.GREEN),
          Optional.empty());

  private Samples() {}

  static Object find(String name) {
    return switch (name) {
      case "record" -> RECORD;
      case "now" -> ZonedDateTime.now();
      case "local_now" -> LocalDateTime.now();
      case "nested_local_now" -> List.of(LocalDateTime.now());
      case "nan" -> Double.NaN;
      case "nested_nan" -> List.of(Double.NaN);
      case "nested_broken_text" -> List.of("\ud800");
      default -> field(RECORD, name);
    };
  }

  static boolean isStored(KeelClient client, CharSequence key, String name) {
    Object want = find(name);
    Class<?> type =
        want instanceof Map ? Colours.class : want instanceof List ? List.class : want.getClass();
    Object read = client.get(key, type).orElseThrow();
    if (read instanceof All all) {
      return Arrays.stream(All.class.getRecordComponents())
          .allMatch(each -> Objects.deepEquals(find(each.getName()), field(all, each.getName())));
    }
    return Objects.deepEquals(want, read);
  }

  private static Object field(All all, String name) {
    try {
      return All.class.getMethod(name).invoke(all);
    } catch (ReflectiveOperationException e) {
      throw new IllegalArgumentException(e);
    }
  }
}
