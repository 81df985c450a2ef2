package keel.spring;

import java.util.HashMap;
import java.util.Map;
import java.util.concurrent.ConcurrentHashMap;
import java.util.function.BooleanSupplier;
import keel.client.KeelClient;
import keel.client.services.ServiceInstance;
import org.springframework.cloud.client.serviceregistry.Registration;
import org.springframework.cloud.client.serviceregistry.ServiceRegistry;

/** Registers Spring Cloud's instances in Keel, with their metadata as labels. It is thread-safe. */
final class KeelServiceRegistry implements ServiceRegistry<Registration> {
  private static final String UP = "UP";

  private final KeelClient client;
  private final BooleanSupplier isUp;
  private final Map<String, keel.client.services.Registration> open = new ConcurrentHashMap<>();

  KeelServiceRegistry(KeelClient client, BooleanSupplier isUp) {
    this.client = client;
    this.isUp = isUp;
  }

  @Override
  public void register(Registration registration) {
    Map<String, String> labels = new HashMap<>(registration.getMetadata());
    int weight = Integer.parseInt(labels.getOrDefault(KeelDiscoveryClient.WEIGHT, "1"));
    labels.remove(KeelDiscoveryClient.WEIGHT);
    if (registration.isSecure()) {
      labels.put(KeelDiscoveryClient.SECURE, "true");
    }
    var instance = new ServiceInstance(addressOf(registration), weight, labels);
    // The key has its new lease before the old one is revoked, so the instance never disappears.
    var old =
        open.put(
            nameOf(registration),
            keel.client.services.Registration.start(
                client, registration.getServiceId(), instance, isUp));
    if (old != null) {
      old.close();
    }
  }

  /** Returns false while the registration waits for an unavailable cluster. */
  boolean wasAccepted(Registration registration) {
    var found = open.get(nameOf(registration));
    return found != null && found.wasAccepted();
  }

  @Override
  public void deregister(Registration registration) {
    var old = open.remove(nameOf(registration));
    if (old != null) {
      old.close();
    }
  }

  /** Any status but UP removes the instance, which drains it. */
  @Override
  public void setStatus(Registration registration, String status) {
    if (UP.equalsIgnoreCase(status)) {
      register(registration);
    } else {
      deregister(registration);
    }
  }

  @Override
  @SuppressWarnings("unchecked") // The interface leaves the type to the registry.
  public <T> T getStatus(Registration registration) {
    return (T) (open.containsKey(nameOf(registration)) ? UP : "OUT_OF_SERVICE");
  }

  @Override
  public void close() {
    open.values().forEach(keel.client.services.Registration::close);
    open.clear();
  }

  private static String nameOf(Registration registration) {
    return registration.getServiceId() + "/" + addressOf(registration);
  }

  private static String addressOf(Registration registration) {
    return registration.getHost() + ":" + registration.getPort();
  }
}
