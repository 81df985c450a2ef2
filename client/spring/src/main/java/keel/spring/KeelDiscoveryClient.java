package keel.spring;

import java.time.Duration;
import java.util.Comparator;
import java.util.HashMap;
import java.util.List;
import java.util.Map;
import java.util.concurrent.ConcurrentHashMap;
import java.util.regex.Matcher;
import java.util.regex.Pattern;
import java.util.stream.Stream;
import keel.client.Range;
import keel.client.errors.KeelException;
import keel.client.internal.Time;
import keel.client.services.Resolver;
import keel.client.services.ResolverOptions;
import org.slf4j.Logger;
import org.slf4j.LoggerFactory;
import org.springframework.cloud.client.DefaultServiceInstance;
import org.springframework.cloud.client.ServiceInstance;
import org.springframework.cloud.client.discovery.DiscoveryClient;

/**
 * Answers from one resolver for each service that the application has asked for. Only the first
 * call for a service may wait for the cluster. It is thread-safe.
 */
final class KeelDiscoveryClient implements DiscoveryClient {
  static final String WEIGHT = "weight";
  static final String SECURE = "secure";
  // A request may choose the name, so only so many resolvers without instances stay open. The
  // others are as many as there are services, and must keep their lists through an outage.
  static final int EMPTY_RESOLVERS_MAX = 32;

  private static final Logger LOG = LoggerFactory.getLogger(KeelDiscoveryClient.class);
  private static final Pattern ADDRESS = Pattern.compile("(?:(https?)://)?([^/]+):(\\d{1,5})/?");
  private static final Duration LIST_TIMEOUT = Duration.ofSeconds(2);

  private final KeelConnection connection;
  private final Map<String, Entry> resolvers = new ConcurrentHashMap<>();
  private volatile List<String> lastServices = List.of();

  private static final class Entry {
    final Resolver resolver;
    volatile long usedUs = Time.nowUs();

    Entry(Resolver resolver) {
      this.resolver = resolver;
    }

    boolean isEmpty() {
      return resolver.instances().isEmpty();
    }
  }

  KeelDiscoveryClient(KeelConnection connection) {
    this.connection = connection;
  }

  @Override
  public String description() {
    return "Keel";
  }

  @Override
  public List<ServiceInstance> getInstances(String service) {
    return findResolver(service).instances().stream()
        // The load balancer would treat the weight 0 as 1.
        .filter(instance -> instance.weight() > 0)
        .flatMap(instance -> convert(service, instance))
        .toList();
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
      var resolved =
          resolvers.entrySet().stream()
              .filter(entry -> !entry.getValue().isEmpty())
              .map(Map.Entry::getKey);
      return Stream.concat(lastServices.stream(), resolved).distinct().toList();
    }
  }

  // A first call may wait for the cluster, so it holds no lock that other calls need.
  private Resolver findResolver(String service) {
    Entry entry = resolvers.get(service);
    if (entry == null) {
      ResolverOptions options = ResolverOptions.defaults().optional();
      if (connection.settings().cacheDirectory() != null) {
        options.cacheDirectory(connection.settings().cacheDirectory());
      }
      var created = new Entry(Resolver.start(connection.client(), service, options));
      entry = resolvers.computeIfAbsent(service, unused -> created);
      if (entry != created) {
        created.resolver.close();
      }
      closeSurplusResolvers();
    }
    entry.usedUs = Time.nowUs();
    return entry.resolver;
  }

  /** Closes the resolvers without instances that were not used for the longest time. */
  private void closeSurplusResolvers() {
    // Other threads change the times, so the sort needs a copy of them.
    record Use(String service, Entry entry, long usedUs) {}
    resolvers.entrySet().stream()
        .filter(each -> each.getValue().isEmpty())
        .map(each -> new Use(each.getKey(), each.getValue(), each.getValue().usedUs))
        .sorted(Comparator.comparingLong(Use::usedUs).reversed())
        .skip(EMPTY_RESOLVERS_MAX)
        .filter(use -> resolvers.remove(use.service(), use.entry()))
        .forEach(use -> use.entry().resolver.close());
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
