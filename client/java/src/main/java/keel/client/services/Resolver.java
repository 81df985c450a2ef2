package keel.client.services;

import static java.nio.charset.StandardCharsets.UTF_8;

import com.fasterxml.jackson.databind.JsonNode;
import com.fasterxml.jackson.databind.node.ArrayNode;
import java.time.Duration;
import java.util.ArrayList;
import java.util.Arrays;
import java.util.Comparator;
import java.util.List;
import java.util.Map;
import java.util.Optional;
import java.util.TreeMap;
import java.util.function.Consumer;
import keel.client.Event;
import keel.client.KeelClient;
import keel.client.KeyValue;
import keel.client.Listing;
import keel.client.Page;
import keel.client.Range;
import keel.client.Watch;
import keel.client.WatchOptions;
import keel.client.errors.KeelException;
import keel.client.internal.Time;
import keel.client.internal.live.CacheFile;
import keel.client.internal.live.FirstContact;
import keel.client.internal.live.Json;
import keel.client.internal.live.Worker;
import org.slf4j.Logger;
import org.slf4j.LoggerFactory;

/**
 * The live list of a service's instances. While the cluster has no quorum, and for 15 seconds
 * afterwards, it removes none, so that they have time to register again. Its methods never wait for
 * the cluster. It is thread-safe, and ends when it or its client is closed.
 *
 * <pre>{@code
 * Resolver orders = Resolver.start(keel, "orders");
 * String address = orders.pick().orElseThrow().address();
 * }</pre>
 */
public final class Resolver implements AutoCloseable {
  private static final Logger LOG = LoggerFactory.getLogger(Resolver.class);
  private static final long PROBE_INTERVAL_US = 3_000_000;
  private static final Duration PROBE_TIMEOUT = Duration.ofSeconds(2);
  private static final long STALE_AFTER_US = 6_000_000;
  private static final long GRACE_US = 15_000_000;
  private static final int BATCH_EVENTS_MAX = 10_000;
  private static final Comparator<String> BY_BYTES =
      Comparator.comparing(text -> text.getBytes(UTF_8), Arrays::compareUnsigned);

  private final KeelClient keel;
  private final String prefix;
  private final Consumer<? super List<ServiceInstance>> onChange;
  private final boolean isOptional;
  private final CacheFile cache;
  private final Worker worker;
  // It runs the callback, so that a slow one delays neither the list nor the probes.
  private final Worker notifier;
  private final Picker picker = new Picker();
  private volatile List<ServiceInstance> instances = List.of();
  // The callback gets a list only after the cache has got it.
  private volatile List<ServiceInstance> saved;
  private volatile boolean hasFailed;
  private volatile long answeredUs;

  // After the start, only the worker uses the following fields.
  private Map<byte[], ServiceInstance> registered = new TreeMap<>(Arrays::compareUnsigned);
  private Watch<Event> watch;
  private boolean needsFirstWatch;
  private long revision;
  private long clusterId;
  private long graceEndUs;

  // After the start, only the notifier uses this field.
  private List<ServiceInstance> notified;

  private Resolver(KeelClient keel, String service, ResolverOptions options) {
    this.keel = keel;
    prefix = Layout.prefixOf(service);
    onChange = options.onChange;
    isOptional = options.isOptional;
    cache = new CacheFile(options.cacheDirectory, "service", prefix);
    worker = new Worker("the list of the service " + service);
    notifier = new Worker("the callback of the service " + service);
  }

  /** Like {@link #start(KeelClient, String, ResolverOptions)}, with the default options. */
  public static Resolver start(KeelClient keel, String service) {
    return start(keel, service, ResolverOptions.defaults());
  }

  /**
   * Lists the instances of a service, and follows their changes. Keep the resolver for all calls.
   *
   * @throws KeelException.Unavailable if the cluster is unavailable for three seconds and there is
   *     no usable cache
   */
  public static Resolver start(KeelClient keel, String service, ResolverOptions options) {
    var resolver = new Resolver(keel, service, options);
    resolver.findFirstList();
    resolver.saved = resolver.instances;
    resolver.notified = resolver.instances;
    if (resolver.onChange != null) {
      resolver.notifier.start("keel-resolver-callback", resolver::notifyOfChange, () -> {});
    }
    resolver.worker.start("keel-resolver", resolver::runRound, resolver::finish);
    return resolver;
  }

  /** Returns the instances, sorted by address. The list is immutable. */
  public List<ServiceInstance> instances() {
    return instances;
  }

  /**
   * Picks an instance by weight, and spreads the turns of each one evenly. It returns nothing if no
   * instance has a weight above 0.
   */
  public Optional<ServiceInstance> pick() {
    return picker.pickByWeight();
  }

  /** Like {@link #pick}, but all weights above 0 count as equal. */
  public Optional<ServiceInstance> pickRoundRobin() {
    return picker.pickInTurn();
  }

  /** Returns whether the cluster does not confirm the list, which may then have dead instances. */
  public boolean isStale() {
    return hasFailed || Time.nowUs() - answeredUs > STALE_AFTER_US;
  }

  /**
   * Stops following the changes, and keeps the last list. It waits up to five seconds for a running
   * callback, unless that is the caller.
   */
  @Override
  public void close() {
    notifier.stop();
    worker.close();
    notifier.close();
  }

  private void findFirstList() {
    try {
      awaitCluster();
      list();
      needsFirstWatch = true;
      answeredUs = Time.nowUs();
      show(merge(false));
      save();
    } catch (KeelException e) {
      if (FirstContact.isFatal(e)) {
        throw e;
      }
      String outage = "cannot list " + prefix + ": " + e.getMessage();
      Optional<byte[]> cached = cache.read();
      if (cached.isEmpty() && !isOptional) {
        throw new KeelException.Unavailable(outage + "; there is no usable cache");
      }
      List<ServiceInstance> found = new ArrayList<>();
      for (JsonNode json : Json.parse(cached.orElse(new byte[0]))) {
        Layout.decode(json).ifPresent(found::add);
      }
      show(List.copyOf(found));
      String source = cached.isPresent() ? "its cache" : "an empty list";
      LOG.warn("The resolver begins with {}, because it {}", source, outage);
    }
  }

  private void awaitCluster() {
    try {
      FirstContact.await(keel, prefix, FirstContact.WAIT);
    } catch (KeelException.Unavailable e) {
      // If the start depends on the cluster, a slow one gets the longer timeout of the listing.
      if (isOptional || cache.read().isPresent()) {
        throw e;
      }
    }
  }

  private void runRound() {
    try {
      if (needsFirstWatch) {
        needsFirstWatch = false;
        openWatch();
      }
      // Events count even while the reads fail, so they are taken first.
      takeEvents();
      if (watch == null || isStale() || Time.nowUs() - answeredUs >= PROBE_INTERVAL_US) {
        probe();
      }
    } catch (KeelException.Compacted e) {
      // A restore may mark all revisions as compacted, and be too quick for a probe to fail.
      graceEndUs = Time.nowUs() + GRACE_US;
      throw e;
    } catch (KeelException e) {
      hasFailed = true;
      throw e;
    }
  }

  /** Waits for events until the next probe or the end of the grace period. */
  private void takeEvents() {
    if (watch == null) {
      return;
    }
    long nowUs = Time.nowUs();
    long dueUs = hasFailed ? nowUs : answeredUs + PROBE_INTERVAL_US;
    dueUs = graceEndUs > nowUs ? Math.min(dueUs, graceEndUs) : dueUs;
    try {
      Optional<Event> event = watch.poll(Duration.ofNanos((dueUs - nowUs) * 1000));
      for (int count = 1; event.isPresent(); count++) {
        apply(event.get());
        event = count < BATCH_EVENTS_MAX ? watch.poll(Duration.ZERO) : Optional.empty();
      }
    } catch (KeelException e) {
      closeWatch();
      throw e;
    }
    publish();
  }

  private void apply(Event event) {
    revision = Math.max(revision, event.revision());
    registered.remove(event.entry().binaryKey().bytes());
    if (event.type() == Event.Type.PUT) {
      add(registered, event.entry());
    }
  }

  /** Makes a linearizable read, and lists the keys again if the watch cannot be trusted. */
  private void probe() {
    cache.retry();
    Page reply = keel.withTimeout(PROBE_TIMEOUT).page(Range.key(prefix));
    boolean isRestored = reply.revision() < revision || reply.clusterId() != clusterId;
    // A cluster that was restored lacks the newest registrations, like one after an outage.
    hasFailed = isStale() || isRestored;
    revision = reply.revision();
    if (hasFailed || watch == null) {
      closeWatch();
      list();
      openWatch();
    }
    if (isStale()) {
      graceEndUs = Time.nowUs() + GRACE_US;
    }
    answeredUs = Time.nowUs();
    hasFailed = false;
    worker.noteSuccess();
    publish();
  }

  private void list() {
    Listing listing = keel.withTimeout(FirstContact.CALL_TIMEOUT).list(Range.prefix(prefix));
    Map<byte[], ServiceInstance> found = new TreeMap<>(Arrays::compareUnsigned);
    listing.forEach(key -> add(found, key));
    registered = found;
    revision = listing.revision();
    clusterId = listing.clusterId();
  }

  private void openWatch() {
    var next = WatchOptions.fromRevision(revision + 1);
    watch = keel.withTimeout(FirstContact.CALL_TIMEOUT).watch(Range.prefix(prefix), next);
  }

  private static void add(Map<byte[], ServiceInstance> to, KeyValue key) {
    Layout.decode(Json.parse(key.bytes()))
        .ifPresent(found -> to.put(key.binaryKey().bytes(), found));
  }

  private void publish() {
    List<ServiceInstance> next = merge(isStale() || Time.nowUs() < graceEndUs);
    if (!next.equals(instances)) {
      show(next);
      save();
      saved = next;
      if (onChange != null) {
        notifier.wake();
      }
    }
  }

  private void notifyOfChange() {
    notifier.await(Duration.ofDays(1));
    notifier.clearWakeups();
    List<ServiceInstance> next = saved;
    if (!next.equals(notified)) {
      notified = next;
      Throwable failure = notifier.callProgram(() -> onChange.accept(next));
      if (failure != null) {
        LOG.warn("The callback of the resolver of {} has failed", prefix, failure);
      }
    }
  }

  private List<ServiceInstance> merge(boolean keepsMissing) {
    Map<String, ServiceInstance> byAddress = new TreeMap<>(BY_BYTES);
    registered.values().forEach(instance -> byAddress.putIfAbsent(instance.address(), instance));
    if (keepsMissing) {
      instances.forEach(instance -> byAddress.putIfAbsent(instance.address(), instance));
    }
    return List.copyOf(byAddress.values());
  }

  private void show(List<ServiceInstance> next) {
    picker.update(next);
    instances = next;
  }

  private void save() {
    ArrayNode json = Json.newObject().arrayNode();
    instances.forEach(instance -> json.add(Layout.encode(instance)));
    cache.write(isOptional && json.isEmpty() ? new byte[0] : json.toString().getBytes(UTF_8));
  }

  private void finish() {
    notifier.stop();
    closeWatch();
  }

  private void closeWatch() {
    if (watch != null) {
      watch.close();
      watch = null;
    }
  }
}
