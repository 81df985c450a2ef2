package keel.client.services;

import com.fasterxml.jackson.databind.JsonNode;
import com.fasterxml.jackson.databind.node.ObjectNode;
import java.util.Optional;
import keel.client.errors.KeelException;
import keel.client.internal.live.Json;

/** The keys and values of services, which extend those of etcd's package naming/endpoints. */
final class Layout {
  private Layout() {}

  static String prefixOf(String service) {
    if (service.isEmpty() || service.contains("/")) {
      throw new KeelException.InvalidArgument(
          "invalid service name \"" + service + "\": want a name without /, such as orders");
    }
    return "services/" + service + "/";
  }

  static ObjectNode encode(ServiceInstance instance) {
    ObjectNode json = Json.newObject().put("Op", 0).put("Addr", instance.address());
    json.putNull("Metadata").put("Weight", instance.weight());
    return json.set("Labels", Json.fromLabels(instance.labels()));
  }

  /** Returns nothing if the value is no registration. */
  static Optional<ServiceInstance> decode(JsonNode json) {
    String address = json.path("Addr").textValue();
    JsonNode weight = json.path("Weight");
    boolean isWhole = weight.isIntegralNumber() && weight.bigIntegerValue().signum() >= 0;
    if (address == null || address.isEmpty() || !(isWhole || Json.isAbsent(weight))) {
      return Optional.empty();
    }
    int share = isWhole ? (int) Math.min(weight.asDouble(), ServiceInstance.WEIGHT_MAX) : 1;
    return Json.toLabels(json.path("Labels"))
        .map(labels -> new ServiceInstance(address, share, labels));
  }
}
