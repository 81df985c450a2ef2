package keel.client.config;

import static java.nio.charset.StandardCharsets.UTF_8;
import static org.junit.jupiter.api.Assertions.assertEquals;
import static org.junit.jupiter.api.Assertions.assertFalse;
import static org.junit.jupiter.api.Assertions.assertThrows;
import static org.junit.jupiter.api.Assertions.assertTrue;

import java.nio.ByteBuffer;
import java.util.List;
import java.util.Map;
import java.util.Set;
import java.util.stream.IntStream;
import keel.client.errors.KeelException;
import keel.client.internal.live.Json;
import org.junit.jupiter.api.Test;

/** Checks the rules on which all libraries must agree, with the examples of the design. */
class ReleaseRulesTest {
  private static Identity identify(String labels) {
    return Identity.of(
        ConfigOptions.of(RawConfig.class), Map.of("KEEL_INSTANCE", "web-1", "KEEL_LABELS", labels));
  }

  private static boolean isChosenBy(String targets) {
    String release = "{\"targets\": [" + targets.replace('\'', '"') + "]}";
    return identify("zone=a,tier=web").isChosen("shop/", Json.parse(release.getBytes(UTF_8)));
  }

  @Test
  void aVersionIsTheHashOfTheSortedKeys() {
    RawConfig raw = BindingTest.keys("mode", "fast", "db/port", "5432");
    assertEquals("992e9552af6b", raw.version());
    assertEquals(raw.entries, RawConfig.decode(ByteBuffer.wrap(raw.encode())).entries);
  }

  @Test
  void aTargetChoosesByBucketAndByAllItsLabels() {
    assertFalse(isChosenBy("{'percent': 45}"));
    assertTrue(isChosenBy("{'percent': 45}, {'percent': 46}"));
    assertTrue(isChosenBy("{'percent': 100, 'labels': {'zone': 'a', 'instance': 'web-1'}}"));
    assertFalse(isChosenBy("{'percent': 100, 'labels': {'zone': 'a', 'tier': 'db'}}"));
    assertFalse(isChosenBy("{'percent': 100, 'labels': 'zone=b'}"));
  }

  @Test
  void aLabelWithoutAValueIsRefused() {
    assertThrows(KeelException.InvalidArgument.class, () -> identify("zone"));
  }

  @Test
  void theNamesThatNeedARestartAreSortedAndLimited() {
    assertEquals(
        List.of("a", "€".repeat(66)), LiveConfig.limitRestartNames(List.of("€".repeat(99), "a")));
    List<String> names = IntStream.range(10, 40).mapToObj(i -> "name" + i).toList();
    assertEquals(names.subList(0, 20), LiveConfig.limitRestartNames(Set.copyOf(names)));
  }

  @Test
  void aLongReasonIsCutBetweenCharacters() {
    assertEquals("€".repeat(333), Judge.toReason(new RuntimeException("€".repeat(400))));
  }
}
