package keel.spring;

import static org.junit.jupiter.api.Assertions.assertEquals;
import static org.junit.jupiter.api.Assertions.assertFalse;
import static org.junit.jupiter.api.Assertions.assertTrue;

import java.net.URI;
import java.nio.file.Path;
import java.util.List;
import java.util.Map;
import java.util.concurrent.CopyOnWriteArrayList;
import java.util.stream.Stream;
import keel.client.KeelClient;
import keel.client.Range;
import keel.client.internal.live.Json;
import keel.client.services.Registration;
import keel.client.services.ServiceInstance;
import org.junit.jupiter.api.Test;
import org.junit.jupiter.api.Timeout;
import org.junit.jupiter.api.io.TempDir;
import org.springframework.boot.autoconfigure.EnableAutoConfiguration;
import org.springframework.boot.autoconfigure.jdbc.DataSourceAutoConfiguration;
import org.springframework.boot.availability.AvailabilityChangeEvent;
import org.springframework.boot.availability.ReadinessState;
import org.springframework.boot.context.properties.bind.Binder;
import org.springframework.boot.context.properties.source.MapConfigurationPropertySource;
import org.springframework.cloud.client.discovery.DiscoveryClient;
import org.springframework.cloud.client.loadbalancer.LoadBalanced;
import org.springframework.cloud.client.loadbalancer.LoadBalancerClient;
import org.springframework.context.SmartLifecycle;
import org.springframework.context.annotation.Bean;
import org.springframework.context.annotation.Configuration;
import org.springframework.web.client.RestClient;

/** Runs a whole web application with the actuator and Spring Cloud LoadBalancer. */
@Timeout(value = 300, threadMode = Timeout.ThreadMode.SEPARATE_THREAD)
class DiscoveryIT {
  @Configuration(proxyBeanMethods = false)
  @EnableAutoConfiguration(exclude = DataSourceAutoConfiguration.class)
  static class Orders {
    @Bean
    @LoadBalanced
    RestClient.Builder http() {
      return RestClient.builder();
    }

    @Bean
    StopObserver observer(KeelClient client) {
      return new StopObserver(client, new CopyOnWriteArrayList<>());
    }
  }

  /** Counts the registrations just before the web server begins to stop. */
  record StopObserver(KeelClient client, List<Integer> counts) implements SmartLifecycle {
    @Override
    public int getPhase() {
      return DEFAULT_PHASE - 1023;
    }

    @Override
    public void start() {}

    @Override
    public void stop() {
      counts.add(client.page(Range.prefix("services/orders/")).entries().size());
    }

    @Override
    public boolean isRunning() {
      return counts.isEmpty();
    }
  }

  @Test
  void anApplicationRegistersCallsItselfByNameAndLeavesFirst(@TempDir Path folder)
      throws Exception {
    try (var member = new Member(folder)) {
      member.write("orders/", "keel/discovery/weight=4");
      StopObserver observer;
      try (var app =
          member.run(
              Orders.class,
              "spring.application.name=orders",
              "spring.config.import=keel:",
              "spring.main.web-application-type=servlet",
              "spring.cloud.loadbalancer.configurations=weighted",
              "management.endpoints.web.exposure.include=info,health",
              "server.address=127.0.0.1",
              "server.port=0",
              "keel.labels.zone=a")) {
        observer = app.getBean(StopObserver.class);
        String address = "127.0.0.1:" + app.getEnvironment().getProperty("local.server.port");
        DiscoveryClient discovery = app.getBean(DiscoveryClient.class);
        var own = discovery.getInstances("orders").get(0);
        assertEquals(URI.create("http://" + address), own.getUri());
        assertEquals(Map.of("zone", "a", "weight", "4"), own.getMetadata());
        assertEquals(List.of("orders"), discovery.getServices());
        var reactive = new KeelReactiveDiscoveryClient(app.getBean(KeelDiscoveryClient.class));
        assertEquals(own, reactive.getInstances("orders").blockFirst());

        RestClient http = app.getBean(RestClient.Builder.class).build();
        String version = app.getBean(KeelConfig.class).status().get(0).version();
        var status = Json.parse(get(http, "info")).path("keel").path("orders/");
        assertEquals(version, status.path("version").asText());
        assertEquals("false", status.path("fromCache").asText());
        String next = member.release("orders/", "keel/discovery/weight=5", "greeting=hi");
        assertEquals(List.of("keel.discovery.weight"), member.awaitNeedsRestart("orders/", next));
        status = Json.parse(get(http, "info")).path("keel").path("orders/");
        assertEquals("[\"keel.discovery.weight\"]", status.path("needsRestart").toString());

        AvailabilityChangeEvent.publish(app, ReadinessState.REFUSING_TRAFFIC);
        Member.await(() -> member.client.get("services/orders/" + address).isEmpty());
        AvailabilityChangeEvent.publish(app, ReadinessState.ACCEPTING_TRAFFIC);
        Member.await(() -> discovery.getInstances("orders").size() == 1);
        Member.await(() -> member.client.get("services/orders/" + address).isPresent());

        checkWeights(member.client, discovery, app.getBean(LoadBalancerClient.class));
        String bad = member.release("orders/", "server/tomcat/threads/max=many");
        assertTrue(member.awaitRejection("orders/", bad).contains("server.tomcat.threads.max"));
        member.awaitVersion("orders/", member.release("orders/", "server/tomcat/threads/max=50"));

        member.stop();
        assertEquals("UP", Json.parse(get(http, "health")).path("status").asText());
        member.start();
        // The lease may have been lost meanwhile.
        Member.await(() -> member.client.get("services/orders/" + address).isPresent());
      }
      assertEquals(List.of(0), observer.counts());
    }
  }

  @Test
  void unknownNamesCostFewThreadsAndAreFoundAfterAnOutage(@TempDir Path folder) throws Exception {
    try (var member = new Member(folder)) {
      var properties =
          new MapConfigurationPropertySource(Map.of("keel.endpoints", member.endpoint));
      KeelSettings settings = KeelSettings.bind(new Binder(properties));
      member.client.put("services/old/a:1", "{\"Addr\": \"a:1\"}");
      member.client.put("services/new/b:1", "{\"Addr\": \"b:1\"}");
      try (var connection = new KeelConnection(settings, settings.newClient())) {
        var discovery = new KeelDiscoveryClient(connection);
        Member.await(() -> discovery.getInstances("old").size() == 1);
        member.stop();
        // If each call waited three seconds, these would outlast the test's timeout.
        for (int i = 0; i < 120; i++) {
          assertEquals(List.of(), discovery.getInstances("unknown-" + i));
        }
        assertEquals(List.of(), discovery.getInstances("new"));
        assertEquals(1, discovery.getInstances("old").size());
        Member.await(() -> countResolvers() <= KeelDiscoveryClient.EMPTY_RESOLVERS_MAX + 1);

        var registry = new KeelServiceRegistry(connection.client(), () -> true);
        var own = new KeelRegistration();
        own.setServiceId("own");
        own.setHost("c");
        own.setPort(1);
        registry.register(own);
        assertFalse(registry.wasAccepted(own));
        member.start();
        Member.await(() -> registry.wasAccepted(own) && discovery.getInstances("new").size() == 1);
      }
    }
  }

  private static long countResolvers() {
    return Thread.getAllStackTraces().keySet().stream()
        .filter(thread -> thread.getName().equals("keel-resolver"))
        .count();
  }

  private static byte[] get(RestClient http, String endpoint) {
    return http.get().uri("http://orders/actuator/" + endpoint).retrieve().body(byte[].class);
  }

  private static void checkWeights(
      KeelClient client, DiscoveryClient discovery, LoadBalancerClient balancer) throws Exception {
    var heavy = Registration.start(client, "stock", new ServiceInstance("heavy:80", 3, Map.of()));
    Registration.start(client, "stock", new ServiceInstance("light:80", 1, Map.of()));
    Registration.start(client, "stock", new ServiceInstance("drained:80", 0, Map.of()));
    assertEquals(
        List.of("heavy", "heavy", "heavy", "light"),
        Stream.generate(() -> balancer.choose("stock").getHost()).limit(4).sorted().toList());
    heavy.close();
    Member.await(() -> discovery.getInstances("stock").size() == 1);
    assertEquals(
        List.of("light", "light"),
        Stream.generate(() -> balancer.choose("stock").getHost()).limit(2).toList());
  }
}
