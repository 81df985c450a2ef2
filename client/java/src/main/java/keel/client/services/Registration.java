package keel.client.services;

import java.util.function.BooleanSupplier;
import keel.client.KeelClient;
import keel.client.errors.KeelException;
import keel.client.internal.live.FirstContact;
import keel.client.internal.live.KeptKey;
import org.slf4j.Logger;
import org.slf4j.LoggerFactory;

/**
 * Keeps an instance in the list of its service until it or its client is closed. The instance
 * disappears ten seconds after its process has died, and comes back by itself after an outage. It
 * is thread-safe.
 */
public final class Registration implements AutoCloseable {
  private static final Logger LOG = LoggerFactory.getLogger(Registration.class);

  private final KeptKey key;

  private Registration(KeptKey key) {
    this.key = key;
  }

  /** Like {@link #start(KeelClient, String, ServiceInstance)}, with the weight 1 and no labels. */
  public static Registration start(KeelClient keel, String service, String address) {
    return start(keel, service, new ServiceInstance(address));
  }

  /**
   * Adds an instance to a service for as long as this process lives. If the cluster is unavailable
   * for three seconds, the call returns, and the registration goes on in the background.
   */
  public static Registration start(KeelClient keel, String service, ServiceInstance instance) {
    return start(keel, service, instance, null);
  }

  /**
   * Lists the instance only while {@code isHealthy} is true, which is asked every few seconds. Null
   * stands for an instance that is always healthy.
   */
  public static Registration start(
      KeelClient keel, String service, ServiceInstance instance, BooleanSupplier isHealthy) {
    String name = Layout.prefixOf(service) + instance.address();
    boolean isReachable = isReachable(keel, name);
    var values = new KeptKey.Values(Layout.encode(instance).toString(), null);
    var key = new KeptKey(keel, "the registration " + name, lease -> name, values, isHealthy);
    try {
      if (isReachable) {
        key.awaitFirstPut(FirstContact.CALL_TIMEOUT);
      }
    } catch (KeelException e) {
      key.close();
      throw e;
    }
    return new Registration(key);
  }

  /** Returns whether the cluster has ever listed the instance. */
  public boolean wasAccepted() {
    return key.wasPut();
  }

  /** Removes the instance at once. Call it before the program stops serving. */
  @Override
  public void close() {
    key.close();
  }

  private static boolean isReachable(KeelClient keel, String name) {
    try {
      FirstContact.await(keel, name, FirstContact.WAIT);
      return true;
    } catch (KeelException.Denied e) {
      // The user may still have the permission to write the key.
      return true;
    } catch (KeelException e) {
      if (FirstContact.isFatal(e)) {
        throw e;
      }
      LOG.warn("The registration {} goes on in the background: {}", name, e.getMessage());
      return false;
    }
  }
}
