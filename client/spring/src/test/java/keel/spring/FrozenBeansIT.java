package keel.spring;

import static org.junit.jupiter.api.Assertions.assertEquals;
import static org.junit.jupiter.api.Assertions.assertTrue;

import jakarta.validation.constraints.Min;
import java.io.IOException;
import java.nio.file.Path;
import java.util.List;
import org.junit.jupiter.api.AfterAll;
import org.junit.jupiter.api.BeforeAll;
import org.junit.jupiter.api.Test;
import org.junit.jupiter.api.Timeout;
import org.junit.jupiter.api.io.TempDir;
import org.springframework.beans.factory.annotation.Value;
import org.springframework.boot.autoconfigure.condition.ConditionalOnProperty;
import org.springframework.boot.context.properties.ConfigurationProperties;
import org.springframework.boot.context.properties.EnableConfigurationProperties;
import org.springframework.context.ConfigurableApplicationContext;
import org.springframework.context.annotation.Bean;
import org.springframework.context.annotation.Import;
import org.springframework.context.annotation.Lazy;
import org.springframework.core.env.Environment;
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

    @Bean
    String banner(
        @Value("${title:}") String title,
        @Value("${colors:}") List<String> colors,
        Environment environment) {
      return title + colors + environment.getProperty("thread-count");
    }

    @Bean
    @ConditionalOnProperty("audit.enabled")
    String audit() {
      return "audit";
    }

    @Bean
    @Lazy
    String late(@Value("${late:}") String late) {
      return late;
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

    // Spring binds the bean again, but does not inject this field again.
    @Value("${mail.host:}")
    private String host;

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

  private static String findVersion(ConfigurableApplicationContext app) {
    return app.getBean(KeelConfig.class).status().get(0).version();
  }

  private static List<String> release(String prefix, String... lines) throws InterruptedException {
    return member.awaitNeedsRestart(prefix, member.release(prefix, lines));
  }

  @Test
  void aChangeOfARecordThatASingletonHoldsNeedsARestartAndBlocksNothing() throws Exception {
    member.write("a/", "greeting=hello", "limit=1");
    try (var app = run("a/")) {
      String promoted = findVersion(app);
      assertEquals(List.of("limit"), release("a/", "greeting=hello", "limit=2"));
      assertEquals(List.of("limit"), release("a/", "greeting=hi", "limit=2"));
      assertEquals("hi [] null", app.getBean(Shop.Greeter.class).greet());
      assertEquals(1, app.getBean(Holder.class).root().limit());
      assertEquals(List.of("limit"), release("a/", "greeting=hi"));

      String bad = member.release("a/", "greeting=hi", "limit=-1");
      assertEquals("limit: too small", member.awaitRejection("a/", bad));
      member.abort("a/");
      assertEquals(List.of(), member.awaitNeedsRestart("a/", promoted));
    }
  }

  @Test
  void aPropertyWithoutAGetterReturnsToItsDefaultOrNeedsARestart() throws Exception {
    member.write("b/", "greeting=hello");
    try (var app = run("b/")) {
      Mail mail = app.getBean(Mail.class);
      assertEquals(List.of(), release("b/", "greeting=hi", "mail/sender=ann", "mail/timeout=2"));
      assertEquals("ann", mail.sender);

      assertEquals(List.of("mail.timeout"), release("b/", "greeting=hi"));
      assertEquals("nobody", mail.sender);
      assertEquals(2000, mail.timeoutMs);
      assertEquals(List.of("mail.timeout"), release("b/", "greeting=hey"));
      assertEquals("hey [] null", app.getBean(Shop.Greeter.class).greet());

      assertEquals(List.of(), release("b/", "greeting=hey", "mail/timeout=3"));
      assertEquals(3000, mail.timeoutMs);
    }
  }

  @Test
  void settingsThatOnlyTheStartReadsNeedARestart() throws Exception {
    member.write("c/", "greeting=hello", "title=a", "on-demand=a");
    try (var app = run("c/")) {
      assertEquals("a", app.getEnvironment().getProperty("on-demand"));
      assertEquals(List.of(), release("c/", "greeting=hi", "title=a", "on-demand=b", "unused=b"));
      assertEquals("b", app.getEnvironment().getProperty("on-demand"));
      assertEquals(
          List.of(
              "audit.enabled",
              "colors",
              "colors[0]",
              "mail.host",
              "server.port",
              "threadCount",
              "title"),
          release(
              "c/",
              "greeting=hi",
              "title=b",
              "audit/enabled=true",
              "colors=[\"red\"]",
              "mail/host=b",
              "server/port=1",
              "threadCount=2"));
    }
  }

  @Test
  void aLazySingletonKeepsTheVersionWithWhichItWasCreated() throws Exception {
    member.write("d/", "greeting=hello", "late=a");
    try (var app = run("d/")) {
      String promoted = findVersion(app);
      assertEquals(List.of(), release("d/", "greeting=hello", "late=b"));
      assertEquals("b", app.getBean("late"));
      member.abort("d/");
      assertEquals(List.of("late"), member.awaitNeedsRestart("d/", promoted));
    }
  }

  @Test
  void theChecksOfOneImportDoNotFreezeAnother() throws Exception {
    member.write("e/", "greeting=hello", "limits/rate=2");
    member.write("f/", "db/host=db1");
    try (var app = run("e/,keel:f/")) {
      assertEquals(List.of(), release("e/", "greeting=hi", "limits/rate=3"));
      assertEquals(List.of("title"), release("f/", "db/host=db2", "title=b"));
      assertEquals("hi [] db2", app.getBean(Shop.Greeter.class).greet());
    }
  }

  @Test
  void aConditionThatHasSeenARejectedCandidateNeedsARestart() throws Exception {
    member.write("g/", "greeting=hello");
    member.release("g/", "greeting=hello", "audit/enabled=true", "limit=-1");
    try (var app = run("g/")) {
      assertTrue(app.containsBean("audit"));
      assertEquals(List.of("audit.enabled"), member.awaitNeedsRestart("g/", findVersion(app)));
    }
  }
}
