package keel.spring;

import static org.junit.jupiter.api.Assertions.assertEquals;
import static org.junit.jupiter.api.Assertions.assertTrue;

import jakarta.validation.constraints.Min;
import java.io.IOException;
import java.nio.file.Path;
import org.junit.jupiter.api.AfterAll;
import org.junit.jupiter.api.BeforeAll;
import org.junit.jupiter.api.Test;
import org.junit.jupiter.api.Timeout;
import org.junit.jupiter.api.io.TempDir;
import org.springframework.boot.context.properties.ConfigurationProperties;
import org.springframework.boot.context.properties.EnableConfigurationProperties;
import org.springframework.context.ConfigurableApplicationContext;
import org.springframework.context.annotation.Bean;
import org.springframework.context.annotation.Import;
import org.springframework.validation.annotation.Validated;

/** Changes the config of an application with beans that a refresh cannot easily reach. */
@Timeout(value = 180, threadMode = Timeout.ThreadMode.SEPARATE_THREAD)
class FrozenBeansIT {
  private static Member member;

  @Import(Shop.class)
  @EnableConfigurationProperties({Root.class, Mail.class})
  static class Application {
    @Bean
    Holder holder(Root root) {
      return new Holder(root);
    }
  }

  @ConfigurationProperties
  @Validated
  record Root(@Min(value = 0, message = "too small") int limit, String id) {}

  record Holder(Root root) {}

  @ConfigurationProperties("mail")
  static class Mail {
    private String sender = "nobody";
    private int timeoutMs;

    public void setSender(String sender) {
      this.sender = sender;
    }

    public void setTimeout(int seconds) {
      timeoutMs = seconds * 1000;
    }
  }

  @BeforeAll
  static void start(@TempDir Path folder) throws IOException {
    member = new Member(folder);
  }

  @AfterAll
  static void stop() {
    member.close();
  }

  private static ConfigurableApplicationContext run(String prefix) {
    return member.run(
        Application.class,
        "spring.config.import=keel:" + prefix,
        "keel.labels.zone=a",
        "id=${random.uuid}");
  }

  private static String awaitRejectionOfAbort(String prefix) throws InterruptedException {
    member.abort(prefix);
    Member.await(() -> member.report(prefix).has("rejected"));
    return member.report(prefix).at("/rejected/reason").asText();
  }

  @Test
  void aChangeOfARecordThatASingletonHoldsNeedsARestart() throws Exception {
    member.write("a/", "greeting=hello", "limit=1");
    member.release("a/", "greeting=hello", "limit=2");
    try (var app = run("a/")) {
      String other = member.release("a/", "greeting=hi", "limit=2");
      member.awaitVersion("a/", other);
      assertEquals(
          "needs a restart: limit cannot change, because Root is injected directly into holder:"
              + " inject ObjectProvider<Root> there and call getObject() for each use, or add"
              + " @RefreshScope",
          awaitRejectionOfAbort("a/"));
      assertEquals(other, member.report("a/").path("version").asText());
      assertEquals(2, app.getBean(Root.class).limit());

      String bad = member.release("a/", "greeting=hi", "limit=-1");
      assertEquals("limit: too small", member.awaitRejection("a/", bad));
    }
  }

  @Test
  void aPropertyWithoutAGetterReturnsToItsDefaultOrNeedsARestart() throws Exception {
    member.write("b/", "greeting=hello");
    try (var app = run("b/")) {
      Mail mail = app.getBean(Mail.class);
      String promoted = app.getBean(KeelConfig.class).status().get(0).version();
      member.awaitVersion("b/", member.release("b/", "greeting=hi", "mail/sender=ann"));
      assertEquals("ann", mail.sender);
      member.abort("b/");
      member.awaitVersion("b/", promoted);
      assertEquals("nobody", mail.sender);

      String candidate = member.release("b/", "greeting=hi", "mail/timeout=2");
      member.awaitVersion("b/", candidate);
      String reason = awaitRejectionOfAbort("b/");
      assertTrue(reason.startsWith("needs a restart: mail.timeout cannot return"), reason);
      assertEquals(candidate, member.report("b/").path("version").asText());
      assertEquals(2000, mail.timeoutMs);
      assertEquals("hi [] null", app.getBean(Shop.Greeter.class).greet());
    }
  }
}
