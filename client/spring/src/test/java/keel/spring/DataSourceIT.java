package keel.spring;

import static org.junit.jupiter.api.Assertions.assertEquals;
import static org.junit.jupiter.api.Assertions.assertFalse;
import static org.junit.jupiter.api.Assertions.assertThrows;
import static org.junit.jupiter.api.Assertions.assertTrue;

import java.io.IOException;
import java.nio.file.Path;
import java.sql.Connection;
import java.sql.DriverManager;
import java.sql.SQLException;
import java.util.List;
import javax.sql.DataSource;
import org.junit.jupiter.api.AfterAll;
import org.junit.jupiter.api.BeforeAll;
import org.junit.jupiter.api.Test;
import org.junit.jupiter.api.Timeout;
import org.junit.jupiter.api.io.TempDir;
import org.springframework.boot.ApplicationRunner;
import org.springframework.boot.autoconfigure.EnableAutoConfiguration;
import org.springframework.boot.context.properties.ConfigurationProperties;
import org.springframework.boot.web.server.Compression;
import org.springframework.context.ConfigurableApplicationContext;
import org.springframework.context.annotation.Bean;
import org.springframework.context.annotation.Import;

/**
 * Changes the settings of a real connection pool, in an application with all auto-configuration.
 */
@Timeout(value = 300, threadMode = Timeout.ThreadMode.SEPARATE_THREAD)
class DataSourceIT {
  private static final String URL = "spring/datasource/url=";
  private static Member member;

  @TempDir Path cache;

  @EnableAutoConfiguration
  @Import(Shop.class)
  static class Application {
    @Bean
    @ConfigurationProperties("library")
    Compression propertiesOfALibrary() {
      return new Compression();
    }

    // The pool connects on first use, which in most applications is a migration or JPA.
    @Bean
    ApplicationRunner connect(DataSource pool) {
      return arguments -> pool.getConnection().close();
    }
  }

  @EnableAutoConfiguration
  @Import(Shop.class)
  static class ConnectsOnFirstUse {}

  @BeforeAll
  static void start(@TempDir Path folder) throws IOException {
    member = new Member(folder);
  }

  @AfterAll
  static void stop() {
    member.close();
  }

  private ConfigurableApplicationContext run(String prefix) {
    return member.run(
        Application.class,
        "spring.config.import=keel:" + prefix,
        "keel.labels.zone=a",
        "keel.cache-directory=" + cache);
  }

  private static List<String> release(String prefix, String... lines) throws InterruptedException {
    return member.awaitNeedsRestart(prefix, member.release(prefix, lines));
  }

  private static String findUrl(ConfigurableApplicationContext app) throws SQLException {
    try (Connection connection = app.getBean(DataSource.class).getConnection()) {
      return connection.getMetaData().getURL();
    }
  }

  @Test
  void aBadUrlNeverLooksHealthy() throws Exception {
    member.write("a/", "greeting=hello", URL + "jdbc:h2:mem:a");
    String candidate;
    try (var app = run("a/")) {
      String promoted = app.getBean(KeelConfig.class).status().get(0).version();
      assertEquals(
          List.of("spring.datasource.url"), release("a/", "greeting=hi", URL + "jdbc:nonsense"));
      assertEquals("jdbc:h2:mem:a", findUrl(app));
      assertEquals("hi [] null", app.getBean(Shop.Greeter.class).greet());
      member.abort("a/");
      assertEquals(List.of(), member.awaitNeedsRestart("a/", promoted));
      candidate = member.release("a/", "greeting=hi", URL + "jdbc:nonsense");
      member.awaitVersion("a/", candidate);
    }
    assertThrows(RuntimeException.class, () -> run("a/"));
    assertTrue(member.report("a/").isMissingNode());
    try (var app = run("a/")) {
      assertTrue(member.awaitRejection("a/", candidate).startsWith("the last start failed"));
      assertEquals("jdbc:h2:mem:a", findUrl(app));
    }
  }

  @Test
  void aUrlThatWasAppliedDirectlyFailsOnlyOneStart() throws Exception {
    member.write("c/", "greeting=hello", URL + "jdbc:h2:mem:c");
    try (var app = run("c/")) {
      member.write("c/", "greeting=hello", URL + "jdbc:nonsense");
      Member.await(() -> member.report("c/").has("needs_restart"));
      assertEquals("jdbc:h2:mem:c", findUrl(app));
    }
    assertThrows(RuntimeException.class, () -> run("c/"));
    try (var app = run("c/")) {
      assertEquals("jdbc:h2:mem:c", findUrl(app));
    }
  }

  @Test
  void anApplicationWhoseHealthIsDownSaysSo() throws Exception {
    String url = "jdbc:h2:mem:late;DB_CLOSE_DELAY=-1";
    member.write("d/", "greeting=hello", URL + url + ";IFEXISTS=TRUE");
    String[] properties = {
      "spring.config.import=keel:d/", "spring.main.web-application-type=servlet", "server.port=0"
    };
    try (var app = member.run(ConnectsOnFirstUse.class, properties)) {
      assertFalse(ApplicationHealth.isUp(app));
      member.awaitVersion("d/", app.getBean(KeelConfig.class).status().get(0).version());
      assertTrue(member.report("d/").path("unhealthy").asBoolean());
      DriverManager.getConnection(url, "sa", "").close();
      Member.await(() -> !member.report("d/").has("unhealthy"));
    }
  }

  @Test
  void aRestartAppliesTheSettingsOfSpringAndOfLibraries() throws Exception {
    String url = URL + "jdbc:h2:mem:${name}";
    member.write("b/", "greeting=hello", url, "name=b", "spring/datasource/hikari/pool-name=p");
    String candidate;
    try (var app = run("b/")) {
      // A pool that is in use refuses changes of its settings.
      assertEquals("jdbc:h2:mem:b", findUrl(app));
      candidate =
          member.release(
              "b/",
              "greeting=hi",
              url,
              "name=c",
              "library/enabled=true",
              "limits/rate=2",
              "db/host=db2",
              "logging/level/orders=warn");
      assertEquals(
          List.of("library.enabled", "name", "spring.datasource.hikari.pool-name"),
          member.awaitNeedsRestart("b/", candidate));
    }
    try (var app = run("b/")) {
      assertEquals(List.of(), member.awaitNeedsRestart("b/", candidate));
      assertEquals("jdbc:h2:mem:c", findUrl(app));
      String bad = member.release("b/", "greeting=hi", "spring/datasource/hikari/max-lifetime=x");
      assertEquals(
          "the value of spring.datasource.hikari.max-lifetime does not fit the type long",
          member.awaitRejection("b/", bad));
    }
  }
}
