package keel.spring;

import static org.junit.jupiter.api.Assertions.assertEquals;
import static org.junit.jupiter.api.Assertions.assertFalse;
import static org.junit.jupiter.api.Assertions.assertNull;
import static org.junit.jupiter.api.Assertions.assertTrue;

import java.io.IOException;
import java.nio.file.Path;
import java.util.List;
import java.util.Locale;
import java.util.Map;
import org.junit.jupiter.api.AfterAll;
import org.junit.jupiter.api.BeforeAll;
import org.junit.jupiter.api.Test;
import org.junit.jupiter.api.Timeout;
import org.junit.jupiter.api.io.TempDir;
import org.slf4j.LoggerFactory;
import org.springframework.cloud.context.refresh.ContextRefresher;
import org.springframework.context.ConfigurableApplicationContext;

/** Changes the config of a running application. */
@Timeout(value = 180, threadMode = Timeout.ThreadMode.SEPARATE_THREAD)
class RefreshIT {
  private static Member member;

  @BeforeAll
  static void start(@TempDir Path folder) throws IOException {
    // The messages of Jakarta Validation are in the default language.
    Locale.setDefault(Locale.ENGLISH);
    member = new Member(folder);
  }

  @AfterAll
  static void stop() {
    member.close();
  }

  private static ConfigurableApplicationContext run(String prefix) {
    return member.run(Shop.class, "spring.config.import=keel:" + prefix, "keel.labels.zone=a");
  }

  @Test
  void aCandidateReachesAllKindsOfBeansAndItsAbortLeavesNoTrace() throws Exception {
    member.write("a/", "greeting=hello", "db/host=db1", "limits/per-user/ann=1");
    try (var app = run("a/")) {
      var limits = app.getBean(Shop.Limits.class);
      var greeter = app.getBean(Shop.Greeter.class);
      String promoted = app.getBean(KeelConfig.class).status().get(0).version();
      String candidate =
          member.release(
              "a/",
              "greeting=hi",
              "sizes=[1, 2]",
              "db/host=db2",
              "db/owner=Ann Lee",
              "db/replicas=[{\"host\": \"r1\", \"weight\": 2}]",
              "limits/rate=20",
              "pool/max-size=50",
              "limits/per-user={\"bob@example.com\": 5}",
              "limits/burst/maxSize=9",
              "limits/rules={\"allow\": [1.10]}",
              "logging/level/sql=debug",
              "logging/level/shop=debug");
      assertEquals(List.of(), member.awaitNeedsRestart("a/", candidate));
      assertEquals("hi [1, 2] db2", greeter.greet());
      assertEquals(
          new Shop.Database(
              "db2", 0, List.of(new Shop.Replica("r1", 2)), new Shop.Owner("Ann", "Lee")),
          app.getBeanProvider(Shop.Database.class).getObject());
      assertEquals(List.of(20, 9), List.of(limits.getRate(), limits.getBurst().getMaxSize()));
      assertEquals(Map.of("bob@example.com", 5), limits.getPerUser());
      assertEquals("{\"allow\": [1.10]}", limits.getRules());
      assertEquals(limits.getRules(), app.getBeanFactory().resolveEmbeddedValue("${limits.rules}"));
      assertEquals(50, app.getBean(Shop.Burst.class).getMaxSize());
      assertTrue(LoggerFactory.getLogger("org.hibernate.SQL").isDebugEnabled());
      assertTrue(LoggerFactory.getLogger("shop").isDebugEnabled());
      assertTrue(app.getBean(KeelConfig.class).status().get(0).candidate());

      member.abort("a/");
      assertEquals(List.of(), member.awaitNeedsRestart("a/", promoted));
      assertEquals("hello [] db1", greeter.greet());
      assertEquals(List.of(7, 3), List.of(limits.getRate(), limits.getBurst().getMaxSize()));
      assertEquals(Map.of("ann", 1), limits.getPerUser());
      assertNull(limits.getRules());
      assertEquals(5, app.getBean(Shop.Burst.class).getMaxSize());
      assertFalse(LoggerFactory.getLogger("org.hibernate.SQL").isDebugEnabled());
      assertFalse(LoggerFactory.getLogger("shop").isDebugEnabled());
    }
    assertTrue(member.report("a/").isMissingNode());
  }

  @Test
  void aBadVersionIsReportedAndReachesNoBean() throws Exception {
    member.write("b/", "greeting=hello", "limits/rate=5");
    var reasons =
        Map.of(
            "limits/rate=secret", "the value of limits.rate does not fit the type int",
            "limits/rate=0", "limits.rate: must be greater than or equal to 1",
            "db/port=-1", "db: the port must not be negative",
            "db/owner=secret", "the value of db.owner does not fit the type Owner",
            "sizes=secret", "the value of ${sizes:} does not fit the type List<Integer>",
            "logging/level/a=secret", "the value of logging.level.a does not fit the type LogLevel",
            "application.yaml=a: 1\nb: secret: 2",
                "the key \"application.yaml\" has a syntax error at line 2, column 10");
    try (var app = run("b/")) {
      for (var bad : reasons.entrySet()) {
        String version = member.release("b/", "greeting=bad", bad.getKey());
        assertEquals(bad.getValue(), member.awaitRejection("b/", version));
      }
      String version = member.release("b/", "limits/rate=6");
      assertEquals("no property resolves ${greeting}", member.awaitRejection("b/", version));

      // The actuator's endpoint must not bring the rejected version in, nor end the live changes.
      assertTrue(app.getBean(ContextRefresher.class).refresh().isEmpty());
      assertEquals("hello [] null", app.getBean(Shop.Greeter.class).greet());
      member.awaitVersion("b/", member.release("b/", "greeting=good", "limits/rate=8"));
      assertEquals(List.of("5", "8"), app.getBean(Shop.Observer.class).rates());
    }
  }

  @Test
  void aVersionWithWhichABeanFailsIsTakenBack() throws Exception {
    member.write("c/", "greeting=hello");
    try (var app = run("c/")) {
      String version = member.release("c/", "greeting=bad", "link=a secret", "limits/rate=9");
      assertEquals(
          "the refresh failed: URISyntaxException in the bean scopedTarget.greeter",
          member.awaitRejection("c/", version));
      assertEquals("hello [] null", app.getBean(Shop.Greeter.class).greet());
      assertEquals(7, app.getBean(Shop.Limits.class).getRate());

      String good = member.release("c/", "greeting=good", "limits/rate=9");
      assertEquals(List.of(), member.awaitNeedsRestart("c/", good));
      assertEquals("good [] null", app.getBean(Shop.Greeter.class).greet());
    }
  }
}
