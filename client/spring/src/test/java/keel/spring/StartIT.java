package keel.spring;

import static org.junit.jupiter.api.Assertions.assertEquals;
import static org.junit.jupiter.api.Assertions.assertFalse;
import static org.junit.jupiter.api.Assertions.assertNull;
import static org.junit.jupiter.api.Assertions.assertThrows;
import static org.junit.jupiter.api.Assertions.assertTrue;

import java.io.IOException;
import java.net.InetAddress;
import java.net.ServerSocket;
import java.nio.file.Path;
import java.util.List;
import java.util.concurrent.atomic.AtomicReference;
import java.util.stream.Stream;
import keel.client.KeelClient;
import keel.client.errors.KeelException;
import org.junit.jupiter.api.AfterAll;
import org.junit.jupiter.api.BeforeAll;
import org.junit.jupiter.api.Test;
import org.junit.jupiter.api.Timeout;
import org.junit.jupiter.api.io.TempDir;
import org.springframework.beans.factory.BeanCreationException;
import org.springframework.boot.ApplicationRunner;
import org.springframework.boot.autoconfigure.ImportAutoConfiguration;
import org.springframework.boot.autoconfigure.web.servlet.ServletWebServerFactoryAutoConfiguration;
import org.springframework.boot.availability.AvailabilityChangeEvent;
import org.springframework.boot.availability.ReadinessState;
import org.springframework.context.ApplicationContextException;
import org.springframework.context.ConfigurableApplicationContext;
import org.springframework.context.annotation.Bean;
import org.springframework.context.annotation.Import;
import org.springframework.core.NestedExceptionUtils;

/** Starts applications with good config, with bad config, and without a cluster. */
@Timeout(value = 180, threadMode = Timeout.ThreadMode.SEPARATE_THREAD)
class StartIT {
  private static Member member;

  @TempDir Path folder;

  @BeforeAll
  static void start(@TempDir Path data) throws IOException {
    member = new Member(data);
  }

  @AfterAll
  static void stop() {
    member.close();
  }

  /** Runs the test's code as the last step of its start. */
  @Import(Shop.class)
  static class WithRunner {
    static final AtomicReference<ApplicationRunner> RUNNER = new AtomicReference<>();
    static final AtomicReference<ConfigurableApplicationContext> CONTEXT = new AtomicReference<>();

    @Bean
    ApplicationRunner runner(ConfigurableApplicationContext context) {
      CONTEXT.set(context);
      return RUNNER.get();
    }
  }

  @Import(Shop.class)
  @ImportAutoConfiguration(ServletWebServerFactoryAutoConfiguration.class)
  static class WithServer {}

  /** Fails one start, because another program has the port. PORT in the keys stands for it. */
  private void failAtPortInUse(String prefix, String cached, String promoted) throws IOException {
    try (var other = new ServerSocket(0, 1, InetAddress.getLoopbackAddress())) {
      String port = "" + other.getLocalPort();
      member.write(prefix, "greeting=old", cached.replace("PORT", port));
      run(member, "keel:" + prefix).close();
      member.write(prefix, "greeting=new", promoted.replace("PORT", port));
      String[] server = {
        "spring.main.web-application-type=servlet",
        "server.address=127.0.0.1",
        "server.port=" + port
      };
      assertThrows(
          ApplicationContextException.class,
          () -> run(WithServer.class, member, "keel:" + prefix, server));
    }
  }

  private ConfigurableApplicationContext runWith(String imports, ApplicationRunner runner) {
    WithRunner.RUNNER.set(runner);
    return run(WithRunner.class, member, imports);
  }

  private ConfigurableApplicationContext run(Member at, String imports, String... properties) {
    return run(Shop.class, at, imports, properties);
  }

  private ConfigurableApplicationContext run(
      Class<?> application, Member at, String imports, String... properties) {
    var common =
        Stream.of(
            "spring.config.import=" + imports,
            "keel.labels=zone=a",
            "keel.instance=web-1",
            "keel.cache-directory=" + folder.resolve("cache"));
    return at.run(application, Stream.concat(common, Stream.of(properties)).toArray(String[]::new));
  }

  private static String greet(ConfigurableApplicationContext app) {
    return app.getBean(Shop.Greeter.class).greet();
  }

  @Test
  void profilesDocumentsAndLaterImportsOverrideInTheirOrder() {
    member.write("common/", "greeting=common", "from=common");
    member.write(
        "a/",
        "application.yaml=a: yaml\nb: yaml\nc: yaml\nd: yaml\ngreeting: hello\n"
            + "---\nspring.config.activate.on-profile: test\na: test\n",
        "application.properties=e=grün",
        "b=key",
        "c=key",
        "d=key",
        "db/replicas=[{\"host\": \"r1\"}, {\"host\": \"r2\"}]",
        "limits/burst/maxSize=4",
        "application-prod.yaml=c: prod yaml\nd: prod yaml",
        "application-test.yaml={ not read",
        "profiles/prod/d=prod key",
        "profiles/prod/db/replicas=[{\"host\": \"p\"}]",
        "profiles/prod/limits/burst/max-size=5",
        "profiles/test/d=test key");
    String imports = "keel:common/,keel:a,optional:keel:none/";
    try (var app = run(member, imports, "spring.profiles.active=prod")) {
      assertEquals(
          List.of("yaml", "key", "prod yaml", "prod key", "grün", "hello", "common"),
          Stream.of("a", "b", "c", "d", "e", "greeting", "from")
              .map(app.getEnvironment()::getProperty)
              .toList());
      assertEquals(List.of(new Shop.Replica("p", 0)), app.getBean(Shop.Database.class).replicas());
      assertEquals(5, app.getBean(Shop.Limits.class).getBurst().getMaxSize());
      assertNull(app.getEnvironment().getProperty("profiles.test.d"));
    }
  }

  @Test
  void badCandidatesOfTwoImportsAreReportedAndThePromotedVersionsRun() throws Exception {
    member.write("b/", "greeting=hello");
    member.write("c/", "limits/rate=5");
    String first = member.release("b/", "greeting=bad", "db/port=-1");
    String second = member.release("c/", "limits/rate=secret");
    try (var app = run(member, "keel:b/;keel:c/")) {
      assertEquals("hello [] null", greet(app));
      assertEquals(5, app.getBean(Shop.Limits.class).getRate());
      assertEquals("db: the port must not be negative", member.awaitRejection("b/", first));
      assertTrue(member.awaitRejection("c/", second).contains("limits.rate"));
      assertEquals("web-1", member.report("b/").get("instance").asText());
    }
  }

  @Test
  void aCandidateThatPassesTheChecksFailsOnlyOneStart() throws Exception {
    member.write("d/", "greeting=hello");
    String version = member.release("d/", "greeting=bad", "link=a secret");
    assertThrows(BeanCreationException.class, () -> run(member, "keel:d/"));
    try (var app = run(member, "keel:d/")) {
      assertEquals("hello [] null", greet(app));
      assertEquals(
          "the last start failed: URISyntaxException in the bean scopedTarget.greeter",
          member.awaitRejection("d/", version));
    }
  }

  @Test
  void aPromotedVersionThatFailsTheStartDoesNotReplaceTheCache() throws Exception {
    member.write("i/", "greeting=hello");
    run(member, "keel:i/").close();
    member.write("i/", "greeting=bad", "link=a secret");
    String version = member.release("i/", "greeting=worse", "link=a secret");
    assertThrows(BeanCreationException.class, () -> run(member, "keel:i/"));
    assertThrows(BeanCreationException.class, () -> run(member, "keel:i/"));
    try (var app = run(member, "keel:i/")) {
      assertEquals("hello [] null", greet(app));
      assertTrue(member.awaitRejection("i/", version).startsWith("the last start failed"));
    }
  }

  @Test
  void aFailedStartDoesNotCostTheOnlyVersion() {
    member.write("j/", "greeting=hello");
    ApplicationRunner failing =
        arguments -> {
          throw new IllegalStateException("the port is in use");
        };
    assertThrows(IllegalStateException.class, () -> runWith("optional:keel:j/", failing));
    try (var app = run(member, "optional:keel:j/")) {
      assertEquals("hello [] null", greet(app));
    }
  }

  @Test
  void aPortInUseDoesNotBringBackAnOlderVersion() throws IOException {
    for (String setting : List.of("unrelated=1", "server/port=PORT")) {
      failAtPortInUse("l/", setting, setting);
      try (var app = run(member, "keel:l/")) {
        assertEquals("new [] null", greet(app), setting);
      }
    }
  }

  @Test
  void aVersionThatMovesToAPortInUseFailsOnlyOneStart() throws IOException {
    failAtPortInUse("m/", "server/port=0", "server/port=PORT");
    try (var app = run(member, "keel:m/")) {
      assertEquals("old [] null", greet(app));
    }
  }

  @Test
  void anApplicationWhoseRunnerGoesOnFollowsChangesAndReportsOnlyWhenItIsReady() {
    member.write("k/", "greeting=hello");
    ApplicationRunner runner =
        arguments -> {
          ConfigurableApplicationContext app = WithRunner.CONTEXT.get();
          KeelConfig config = app.getBean(KeelConfig.class);
          String last = null;
          for (String greeting : List.of("hi", "hey")) {
            String version = member.release("k/", "greeting=" + greeting);
            Member.await(() -> config.status().get(0).version().equals(version));
            last = version;
          }
          assertEquals("hey [] null", greet(app));
          assertTrue(member.report("k/").isMissingNode());
          AvailabilityChangeEvent.publish(app, ReadinessState.ACCEPTING_TRAFFIC);
          member.awaitVersion("k/", last);
        };
    runWith("keel:k/", runner).close();
    assertTrue(hasCachedConfig());
  }

  private boolean hasCachedConfig() {
    String[] names = folder.resolve("cache").toFile().list();
    return Stream.of(names).anyMatch(name -> name.startsWith("config"));
  }

  @Test
  void aDocumentMayHaveAKeyWithTheNameDocument() {
    assertEquals(
        "readme",
        "" + Documents.read("a.yaml", "document: readme", List.of()).get(0).get("document"));
    assertEquals(1, Documents.read("a.yaml", "document: [a]\n---\n", List.of()).size());
    assertEquals(1, Documents.read("a.properties", "document=a", List.of()).size());
    for (String text : List.of("readme", "- document: a", "a: 1\n---\n- b")) {
      assertThrows(IllegalArgumentException.class, () -> Documents.read("a.yaml", text, List.of()));
    }
  }

  @Test
  void badPromotedConfigFailsTheStartUnlessTheCacheHasABetterVersion() {
    var missing = assertThrows(KeelException.class, () -> run(member, "keel:e/"));
    assertTrue(missing.getMessage().contains("no keys under e/"), missing.getMessage());
    member.write("e/", "greeting=bad", "limits/rate=0");
    var invalid = assertThrows(RuntimeException.class, () -> run(member, "keel:e/"));
    String message = NestedExceptionUtils.getMostSpecificCause(invalid).getMessage();
    assertTrue(message.contains("was rejected: limits.rate"), message);

    member.write("e/", "greeting=hello");
    run(member, "keel:e/").close();
    member.write("e/", "greeting=bad", "limits/rate=0");
    try (var app = run(member, "keel:e/")) {
      assertEquals("hello [] null", greet(app));
      assertTrue(app.getBean(KeelConfig.class).isFromCache());
    }
  }

  @Test
  void anApplicationStartsWithoutTheClusterAndCatchesUp() throws Exception {
    try (var own = new Member(folder)) {
      own.write("f/", "greeting=hello");
      run(own, "keel:f/").close();
      own.write("f/", "greeting=hi");
      own.write("g/", "db/host=db1");
      own.stop();
      try (var app = run(own, "keel:f/,optional:keel:g/")) {
        KeelConfig config = app.getBean(KeelConfig.class);
        assertEquals("hello [] null", greet(app));
        assertTrue(config.isFromCache());
        own.start();
        Member.await(() -> greet(app).equals("hi [] db1") && !config.isFromCache());
      }
    }
  }

  @Test
  void tlsAndALoginWorkAndAWrongPasswordIsNotHiddenByTheCache() throws Exception {
    Member.keelctl("cert", "--dir", folder.toString());
    var root =
        KeelClient.builder()
            .trustedCa(folder.resolve("ca.pem"))
            .certificate(folder.resolve("client.pem"), folder.resolve("client.key"))
            .login("root", "right");
    try (var own =
        new Member(
            folder,
            "https",
            root,
            "--cert-file=" + folder.resolve("server.pem"),
            "--key-file=" + folder.resolve("server.key"),
            "--trusted-ca-file=" + folder.resolve("ca.pem"),
            "--client-cert-auth",
            "--bcrypt-cost=4")) {
      own.write("h/", "greeting=hello");
      String flags = " --endpoints=%s --cacert=@/ca.pem --cert=@/client.pem --key=@/client.key";
      for (String step :
          List.of(
              "user add root:right", "role add root", "user grant-role root root", "auth enable")) {
        Member.keelctl((step + flags.formatted(own.endpoint)).replace("@", "" + folder).split(" "));
      }
      String[] settings = {
        "keel.tls.ca=" + folder.resolve("ca.pem"),
        "keel.tls.certificate=" + folder.resolve("client.pem"),
        "keel.tls.key=" + folder.resolve("client.key"),
        "keel.user=root",
        "keel.password=right"
      };
      try (var app = run(own, "keel:h/", settings)) {
        assertEquals("hello [] null", greet(app));
        assertFalse(app.getBean(KeelConfig.class).isFromCache());
      }
      settings[4] = "keel.password=wrong";
      assertThrows(KeelException.Denied.class, () -> run(own, "optional:keel:h/", settings));
    }
  }
}
