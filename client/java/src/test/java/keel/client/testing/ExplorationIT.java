package keel.client.testing;

import static org.junit.jupiter.api.Assertions.assertEquals;
import static org.junit.jupiter.api.Assertions.assertThrows;
import static org.junit.jupiter.api.Assertions.assertTrue;

import java.util.function.Function;
import keel.client.Condition;
import keel.client.Op;
import keel.client.Txn;
import org.junit.jupiter.api.Test;
import org.junit.jupiter.api.Timeout;

@Timeout(value = 300, threadMode = Timeout.ThreadMode.SEPARATE_THREAD)
class ExplorationIT {
  private static final Op CHARGE = Op.add("balance", -30);

  /** The program and the rival each pay once. Only one fault is tried, to keep the test short. */
  private static void explorePayments(Function<String, Txn> payment) {
    KeelSandbox.explore(
        new Exploration()
            .setup(client -> client.put("balance", 100))
            .program(client -> client.commit(payment.apply("first")))
            .rival(client -> client.commit(payment.apply("second")))
            .check(client -> assertEquals(40, client.get("balance", int.class).orElseThrow()))
            .flags("--faults=kill-after"));
  }

  @Test
  void findsAPaymentThatIsChargedTwice() {
    var finding = assertThrows(AssertionError.class, () -> explorePayments(id -> Txn.of(CHARGE)));
    assertTrue(finding.getMessage().contains("but was: <10>"), finding.getMessage());
  }

  @Test
  void passesAPaymentThatIsRecordedWithItsCharge() {
    explorePayments(id -> Txn.when(Condition.missing(id)).then(CHARGE, Op.put(id, "paid")));
  }

  @Test
  void refusesAnExplorationWithoutACheck() {
    Exploration test = new Exploration().program(client -> client.put("a", 1));
    assertThrows(IllegalStateException.class, () -> KeelSandbox.explore(test));
  }
}
