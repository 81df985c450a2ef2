package keel.client.services;

import java.util.HashMap;
import java.util.List;
import java.util.Map;
import java.util.Optional;

/** Picks instances from a list that changes. It is thread-safe. */
final class Picker {
  // This list lacks the instances with the weight 0.
  private List<ServiceInstance> instances = List.of();
  private long[] credits = {};
  private long turn;

  /** Keeps the credits, so that a list that changes often does not favour its first instances. */
  synchronized void update(List<ServiceInstance> next) {
    Map<ServiceInstance, Long> old = new HashMap<>();
    for (int i = 0; i < credits.length; i++) {
      old.put(instances.get(i), credits[i]);
    }
    instances = next.stream().filter(instance -> instance.weight() > 0).toList();
    credits = instances.stream().mapToLong(instance -> old.getOrDefault(instance, 0L)).toArray();
    // Credits that were earned under larger weights would starve a light instance for long.
    long total = instances.stream().mapToLong(ServiceInstance::weight).sum();
    long sum = 0;
    for (int i = 0; i < credits.length; i++) {
      credits[i] = Math.max(-total, Math.min(total, credits[i]));
      sum += credits[i];
    }
    for (int i = 0; i < credits.length; i++) {
      credits[i] -= sum / credits.length;
    }
  }

  /** Each instance earns its weight, and the richest one pays for all. That spreads its turns. */
  synchronized Optional<ServiceInstance> pickByWeight() {
    if (instances.isEmpty()) {
      return Optional.empty();
    }
    int best = 0;
    long total = 0;
    for (int i = 0; i < credits.length; i++) {
      credits[i] += instances.get(i).weight();
      total += instances.get(i).weight();
      best = credits[i] > credits[best] ? i : best;
    }
    credits[best] -= total;
    return Optional.of(instances.get(best));
  }

  synchronized Optional<ServiceInstance> pickInTurn() {
    return instances.isEmpty()
        ? Optional.empty()
        : Optional.of(instances.get((int) (turn++ % instances.size())));
  }
}
