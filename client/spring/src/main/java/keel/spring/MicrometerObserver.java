package keel.spring;

import io.micrometer.observation.Observation;
import io.micrometer.observation.ObservationRegistry;
import io.micrometer.observation.transport.Kind;
import io.micrometer.observation.transport.SenderContext;
import java.util.HashMap;
import java.util.Map;
import java.util.concurrent.CompletionStage;
import keel.client.CallObserver;
import org.springframework.beans.factory.ObjectProvider;
import org.springframework.beans.factory.SmartInitializingSingleton;

/**
 * Makes an observation of each call, which Spring Boot turns into a timer and a span.
 *
 * @param parent the parent of the observations, or null for the current one of the caller's thread
 */
record MicrometerObserver(LateRegistry registry, Observation parent) implements CallObserver {
  /** Finds the registry when all beans exist, because it may need beans that need the client. */
  static final class LateRegistry implements SmartInitializingSingleton {
    private final ObjectProvider<ObservationRegistry> registries;
    private volatile ObservationRegistry current = ObservationRegistry.NOOP;

    LateRegistry(ObjectProvider<ObservationRegistry> registries) {
      this.registries = registries;
    }

    @Override
    public void afterSingletonsInstantiated() {
      registries.ifUnique(found -> current = found);
    }
  }

  @Override
  public String onCall(String method, CompletionStage<Void> end) {
    Map<String, String> headers = new HashMap<>();
    var context = new SenderContext<Map<String, String>>(Map::put, Kind.CLIENT);
    context.setCarrier(headers);
    context.setRemoteServiceName("keel");
    context.setParentObservation(parent);
    var observation =
        Observation.createNotStarted("keel.client.call", () -> context, registry.current)
            .contextualName(method)
            .lowCardinalityKeyValue("rpc.method", method);
    observation.start();
    end.whenComplete(
        (nothing, error) -> {
          if (error != null) {
            observation.error(error);
          }
          observation.stop();
        });
    return headers.get("traceparent");
  }

  @Override
  public CallObserver forAnotherThread() {
    return new MicrometerObserver(registry, registry.current.getCurrentObservation());
  }
}
