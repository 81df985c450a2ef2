package keel.client.services;

import static org.junit.jupiter.api.Assertions.assertEquals;
import static org.junit.jupiter.api.Assertions.assertTrue;

import java.util.List;
import java.util.Map;
import org.junit.jupiter.api.Test;

class PickerTest {
  private final Picker picker = new Picker();

  private static ServiceInstance instance(String address, int weight) {
    return new ServiceInstance(address, weight, Map.of());
  }

  private String pick(int count) {
    var picks = new StringBuilder();
    for (int i = 0; i < count; i++) {
      picks.append(picker.pickByWeight().orElseThrow().address());
    }
    return picks.toString();
  }

  @Test
  void theTurnsOfAHeavyInstanceAreSpread() {
    picker.update(List.of(instance("a", 5), instance("b", 1), instance("c", 1), instance("d", 0)));
    assertEquals("aabacaa", pick(7));
  }

  @Test
  void aListThatChangesAfterEachPickStillGivesAllTheirTurn() {
    var picks = new StringBuilder();
    for (int i = 0; i < 6; i++) {
      picker.update(List.of(instance("a", 1), instance("b", 1), instance("c", 1)));
      picks.append(pick(1));
    }
    assertEquals("abcabc", picks.toString());
  }

  @Test
  void theDebtToAHeavyInstanceEndsWhenItLeaves() {
    picker.update(List.of(instance("a", 1), instance("b", 1), instance("c", 10_000)));
    pick(4_000);
    picker.update(List.of(instance("a", 1), instance("b", 1)));
    String picks = pick(8);
    assertTrue(picks.contains("a") && picks.contains("b"), picks);
  }

  @Test
  void anInstanceWithoutWeightIsNeverPicked() {
    picker.update(List.of(instance("a", 0)));
    assertTrue(picker.pickByWeight().isEmpty() && picker.pickInTurn().isEmpty());
  }
}
