package keel.client.services;

import java.util.Map;
import keel.client.errors.KeelException;

/**
 * One instance of a service.
 *
 * @param address where callers reach it, usually as HOST:PORT
 * @param weight its share of the calls, from 0 to 10,000; with 0 it is listed but never picked
 * @param labels anything that callers should know, such as its zone
 */
public record ServiceInstance(String address, int weight, Map<String, String> labels) {
  static final int WEIGHT_MAX = 10_000;

  /**
   * Copies the labels.
   *
   * @throws KeelException.InvalidArgument if the address is empty or the weight is out of range
   */
  public ServiceInstance {
    if (address.isEmpty()) {
      throw new KeelException.InvalidArgument("the address is empty: want HOST:PORT");
    }
    if (weight < 0 || weight > WEIGHT_MAX) {
      throw new KeelException.InvalidArgument(
          "invalid weight " + weight + ": want 0 to " + WEIGHT_MAX);
    }
    labels = Map.copyOf(labels);
  }

  /** Creates an instance with the weight 1 and no labels. */
  public ServiceInstance(String address) {
    this(address, 1, Map.of());
  }
}
