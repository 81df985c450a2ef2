package shop;

import java.time.Duration;
import java.util.List;
import java.util.Map;
import java.util.concurrent.ThreadLocalRandom;
import org.springframework.beans.factory.ObjectProvider;
import org.springframework.boot.SpringApplication;
import org.springframework.boot.autoconfigure.SpringBootApplication;
import org.springframework.boot.context.properties.ConfigurationProperties;
import org.springframework.boot.context.properties.EnableConfigurationProperties;
import org.springframework.cloud.client.ServiceInstance;
import org.springframework.cloud.client.discovery.DiscoveryClient;
import org.springframework.http.HttpStatus;
import org.springframework.http.client.SimpleClientHttpRequestFactory;
import org.springframework.web.bind.annotation.GetMapping;
import org.springframework.web.bind.annotation.PathVariable;
import org.springframework.web.bind.annotation.RestController;
import org.springframework.web.client.RestClient;
import org.springframework.web.client.RestClientException;
import org.springframework.web.server.ResponseStatusException;

/**
 * One of the three applications that tests/system/clients/README.md describes. It has no code for
 * Keel.
 */
@SpringBootApplication(proxyBeanMethods = false)
@EnableConfigurationProperties(ShopApplication.Shop.class)
@RestController
public class ShopApplication {
  private final ObjectProvider<Shop> config;
  private final DiscoveryClient discovery;
  private final RestClient http;

  @ConfigurationProperties
  record Shop(String greeting, int limit) {}

  ShopApplication(ObjectProvider<Shop> config, DiscoveryClient discovery) {
    this.config = config;
    this.discovery = discovery;
    var requests = new SimpleClientHttpRequestFactory();
    requests.setConnectTimeout(Duration.ofSeconds(10));
    requests.setReadTimeout(Duration.ofSeconds(10));
    http = RestClient.builder().requestFactory(requests).build();
  }

  public static void main(String[] arguments) {
    SpringApplication.run(ShopApplication.class, arguments);
  }

  @GetMapping("/config")
  Map<String, Object> config() {
    Shop shop = config.getObject();
    return Map.of("service", "spring", "greeting", shop.greeting(), "limit", shop.limit());
  }

  @GetMapping("/instances/{service}")
  List<String> instances(@PathVariable String service) {
    return discovery.getInstances(service).stream()
        .map(instance -> instance.getHost() + ":" + instance.getPort())
        .toList();
  }

  @GetMapping(path = "/call/{service}", produces = "application/json")
  String call(@PathVariable String service) {
    List<ServiceInstance> instances = discovery.getInstances(service);
    if (instances.isEmpty()) {
      throw new ResponseStatusException(
          HttpStatus.SERVICE_UNAVAILABLE, "no instance of " + service);
    }
    ServiceInstance picked = instances.get(ThreadLocalRandom.current().nextInt(instances.size()));
    try {
      return http.get().uri(picked.getUri().resolve("/config")).retrieve().body(String.class);
    } catch (RestClientException e) {
      throw new ResponseStatusException(HttpStatus.BAD_GATEWAY, "the call has failed", e);
    }
  }
}
