package keel.spring;

import java.time.Duration;
import java.util.HashMap;
import java.util.List;
import java.util.Map;
import java.util.concurrent.ConcurrentHashMap;
import java.util.regex.Matcher;
import java.util.regex.Pattern;
import java.util.stream.Stream;
import keel.client.KeelException;
import keel.client.Range;
import keel.client.services.Resolver;
import keel.client.services.ResolverOptions;
import org.slf4j.Logger;
import org.slf4j.LoggerFactory;
import org.springframework.cloud.client.DefaultServiceInstance;
import org.springframework.cloud.client.ServiceInstance;
import org.springframework.cloud.client.discovery.DiscoveryClient;

/**
 * Answers from one resolver for each service that the application has asked for. The resolvers end
 * with the client. It is thread-safe.
 */
final class KeelDiscoveryClient implements DiscoveryClient {
  static final String WEIGHT = "weight";
  static final String SECURE = "secure";

  private static final Logger LOG = LoggerFactory.getLogger(KeelDiscoveryClient.class);
  private static final Pattern ADDRESS = Pattern.compile("(?:(https?)://)?([^/]+):(\\d{1,5})/?");
  private static final Duration LIST_TIMEOUT = Duration.ofSeconds(2);

  private final KeelConnection connection;
  private final Map<String, Resolver> resolvers = new ConcurrentHashMap<>();
  private volatile List<String> lastServices = List.of();

  KeelDiscoveryClient(KeelConnection connection) {
    this.connection = connection;
  }

  @Override
  public String description() {
    return "Keel";
  }

  @Override
  public List<ServiceInstance> getInstances(String service) {
    try {
      return findResolver(service).instances().stream()
          // The load balancer would treat the weight 0 as 1.
          .filter(instance -> instance.weight() > 0)
          .flatMap(instance -> convert(service, instance))
          .toList();
    } catch (KeelException.Unavailable e) {
      LOG.warn("No instance of the service {} is known: {}", service, e.getMessage());
      return List.of();
    }
  }

  /** Returns the last names in an outage, because the application's health depends on this call. */
  @Override
  public List<String> getServices() {
    try {
      lastServices =
          connection.client().withTimeout(LIST_TIMEOUT).list(Range.prefix("services/")).stream()
              .map(key -> key.key().split("/", 3))
              .filter(parts -> parts.length == 3 && !parts[1].isEmpty())
              .map(parts -> parts[1])
              .distinct()
              .toList();
      return lastServices;
    } catch (KeelException e) {
      LOG.debug("Cannot list the services: {}", e.getMessage());
      return Stream.concat(lastServices.stream(), resolvers.keySet().stream()).distinct().toList();
    }
  }

  // A first call may wait for the cluster, so it holds no lock that other calls need.
  private Resolver findResolver(String service) {
    if (!resolvers.containsKey(service)) {
      ResolverOptions options = ResolverOptions.defaults();
      if (connection.settings().cacheDirectory() != null) {
        options.cacheDirectory(connection.settings().cacheDirectory());
      }
      Resolver resolver = connection.client().resolve(service, options);
      if (resolvers.putIfAbsent(service, resolver) != null) {
        resolver.close();
      }
    }
    return resolvers.get(service);
  }

  /** Returns nothing for an address without a port, such as that of a Unix socket. */
  private static Stream<ServiceInstance> convert(
      String service, keel.client.services.ServiceInstance instance) {
    Matcher address = ADDRESS.matcher(instance.address());
    if (!address.matches()) {
      return Stream.empty();
    }
    Map<String, String> metadata = new HashMap<>(instance.labels());
    metadata.put(WEIGHT, Integer.toString(instance.weight()));
    boolean isSecure = "https".equals(address.group(1)) || "true".equals(metadata.get(SECURE));
    int port = Integer.parseInt(address.group(3));
    return Stream.of(
        new DefaultServiceInstance(
            instance.address(), service, address.group(2), port, isSecure, metadata));
  }
}
