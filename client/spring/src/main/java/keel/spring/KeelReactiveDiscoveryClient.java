package keel.spring;

import java.util.List;
import java.util.function.Supplier;
import org.springframework.cloud.client.ServiceInstance;
import org.springframework.cloud.client.discovery.ReactiveDiscoveryClient;
import reactor.core.publisher.Flux;
import reactor.core.scheduler.Schedulers;

/** Offers the same lists to reactive applications. */
final class KeelReactiveDiscoveryClient implements ReactiveDiscoveryClient {
  private final KeelDiscoveryClient client;

  KeelReactiveDiscoveryClient(KeelDiscoveryClient client) {
    this.client = client;
  }

  @Override
  public String description() {
    return client.description();
  }

  @Override
  public Flux<ServiceInstance> getInstances(String service) {
    return defer(() -> client.getInstances(service));
  }

  @Override
  public Flux<String> getServices() {
    return defer(client::getServices);
  }

  // The first call for a service waits for the cluster, which an event loop must not do.
  private static <T> Flux<T> defer(Supplier<List<T>> list) {
    return Flux.defer(() -> Flux.fromIterable(list.get())).subscribeOn(Schedulers.boundedElastic());
  }
}
