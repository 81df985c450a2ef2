package keel.client;

import static org.junit.jupiter.api.Assertions.assertEquals;
import static org.junit.jupiter.api.Assertions.assertFalse;
import static org.junit.jupiter.api.Assertions.assertThrows;

import java.util.List;
import java.util.Map;
import keel.client.errors.KeelException;
import keel.client.internal.Settings;
import org.junit.jupiter.api.Test;

class KeelClientBuilderTest {
  private static final Map<String, String> VARIABLES =
      Map.of(
          "KEELCTL_ENDPOINTS", "a, https://[::1]:1/",
          "ETCDCTL_ENDPOINTS", "wrong",
          "KEELCTL_USER", "",
          "ETCDCTL_USER", "ann:se:cret");

  @Test
  void withoutEndpointsTheVariablesOfKeelctlApply() {
    Settings settings = KeelClient.builder().toSettings(VARIABLES);
    assertEquals("[a:2379, https://[::1]:1]", settings.endpoints().toString());
    assertEquals(List.of("ann", "se:cret"), List.of(settings.user(), settings.password()));
    assertEquals("bob", KeelClient.builder().login("bob", "x").toSettings(VARIABLES).user());
  }

  @Test
  void aClientWithEndpointsReadsNoVariables() {
    assertEquals("", KeelClient.builder().endpoints("b").toSettings(VARIABLES).user());
  }

  @Test
  void anErrorDoesNotShowThePasswordInAnEndpoint() {
    var builder = KeelClient.builder().endpoints("https://bob:secret,secret@a:1");
    var error = assertThrows(KeelException.InvalidArgument.class, builder::build);
    assertFalse(error.getMessage().contains("secret"));
  }

  @Test
  void invalidEndpointsAreRefusedAtOnce() {
    for (String text : List.of("", "a:0", "a:65536", "unix://a", "a/b", "a..b", "a_b", "[1]")) {
      assertThrows(
          KeelException.InvalidArgument.class,
          () -> KeelClient.builder().endpoints(text).build(),
          text);
    }
  }
}
