package keel.client;

import static org.junit.jupiter.api.Assertions.assertEquals;
import static org.junit.jupiter.api.Assertions.assertThrows;
import static org.junit.jupiter.api.Assertions.assertTrue;

import java.net.URI;
import java.nio.file.Files;
import java.nio.file.Path;
import java.time.Duration;
import java.util.List;
import java.util.concurrent.CompletableFuture;
import java.util.concurrent.LinkedBlockingQueue;
import keel.client.config.ConfigOptions;
import keel.client.config.LiveConfig;
import keel.client.config.RawConfig;
import keel.client.errors.KeelException;
import keel.client.services.Resolver;
import keel.client.services.ResolverOptions;
import keel.client.services.ServiceInstance;
import org.junit.jupiter.api.Test;
import org.junit.jupiter.api.Timeout;
import org.junit.jupiter.api.io.TempDir;

/** Tests the corners of live config and services that the shared suite lacks. */
@Timeout(value = 180, threadMode = Timeout.ThreadMode.SEPARATE_THREAD)
class LiveIT {
  @TempDir Path folder;

  private static KeelClient connect(RealMember member) {
    return member.connect(KeelClient.builder().timeout(Duration.ofMinutes(2)));
  }

  private static void announce(KeelClient keel, String address) {
    keel.put("services/s/" + address, "{\"Addr\": \"" + address + "\"}");
  }

  private static List<String> addresses(List<ServiceInstance> instances) {
    return instances.stream().map(ServiceInstance::address).toList();
  }

  private static void awaitAddress(Resolver resolver, String address) throws InterruptedException {
    while (!addresses(resolver.instances()).contains(address)) {
      Thread.sleep(10);
    }
  }

  private static Duration since(long startNs) {
    return Duration.ofNanos(System.nanoTime() - startNs);
  }

  @Test
  void aCallbackThatBlocksDoesNotHoldUpTheList() throws Exception {
    var calls = new LinkedBlockingQueue<List<String>>();
    var mayReturn = new CompletableFuture<Void>();
    var options =
        ResolverOptions.defaults()
            .onChange(
                list -> {
                  calls.add(addresses(list));
                  mayReturn.join();
                });
    try (var member = new RealMember(folder, "http");
        KeelClient keel = connect(member);
        Resolver resolver = Resolver.start(keel, "s", options)) {
      announce(keel, "a");
      assertEquals(List.of("a"), calls.take());
      announce(keel, "b");
      awaitAddress(resolver, "b");
      assertTrue(calls.isEmpty());
      mayReturn.complete(null);
      assertEquals(List.of("a", "b"), calls.take());
    }
  }

  @Test
  void anotherClusterIsListedAgainAndRemovesNothingAtFirst(@TempDir Path other) throws Exception {
    String token = "--initial-cluster-token=other";
    // Its revision is higher, and no watch delivers its instance, so only its id gives it away.
    try (var member = new RealMember(other, "http", token);
        KeelClient keel = connect(member)) {
      announce(keel, "new");
      for (int i = 0; i < 5; i++) {
        keel.put("other", i);
      }
    }
    var first = new RealMember(folder, "http");
    try (KeelClient keel = connect(first);
        Resolver resolver = Resolver.start(keel, "s")) {
      for (String address : List.of("a", "b")) {
        announce(keel, address);
        awaitAddress(resolver, address);
      }
      long startNs = System.nanoTime();
      first.close();
      var second = new RealMember(other, "http", URI.create(first.endpoint).getPort(), token);
      try {
        awaitAddress(resolver, "new");
        assertTrue(resolver.instances().size() == 3 || since(startNs).toSeconds() >= 15);
      } finally {
        second.close();
      }
    }
  }

  @Test
  void aConfigPausesBeforeEachRead() throws Exception {
    var versions = new LinkedBlockingQueue<String>();
    var options =
        ConfigOptions.of(RawConfig.class)
            .allowEmpty()
            .onChange(version -> versions.add(version.raw().text("n").orElseThrow()));
    try (var member = new RealMember(folder, "http");
        KeelClient keel = connect(member)) {
      LiveConfig.load(keel, "c/", options);
      long startNs = System.nanoTime();
      for (int i = 0; i < 20; i++) {
        keel.put("c/n", i);
        assertEquals("" + i, versions.take());
      }
      // A pause takes 110 ms on average, and a slow machine only adds to that.
      assertTrue(since(startNs).toMillis() > 700);
    }
  }

  @Test
  void aResolverWithoutACacheTriesOnceMoreEvenIfTheOutageIsKnown() throws Exception {
    Path data = Files.createDirectory(folder.resolve("member"));
    var first = new RealMember(data, "http");
    try (KeelClient keel = connect(first)) {
      announce(keel, "a");
      first.close();
      assertThrows(
          KeelException.Unavailable.class,
          () -> keel.withTimeout(Duration.ofMillis(3100)).get("other"));
      assertTrue(keel.unavailableFor().toSeconds() >= 3);
      try (var second = new RealMember(data, "http", URI.create(first.endpoint).getPort())) {
        connect(second).close();
        assertEquals(List.of("a"), addresses(Resolver.start(keel, "s").instances()));
        assertEquals(Duration.ZERO, keel.unavailableFor());
      }
    }
  }
}
