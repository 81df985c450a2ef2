package keel.client.config;

import com.fasterxml.jackson.databind.node.ObjectNode;
import java.time.Duration;
import java.util.Collection;
import java.util.HashSet;
import java.util.List;
import java.util.Optional;
import java.util.Set;
import java.util.concurrent.ThreadLocalRandom;
import java.util.function.BooleanSupplier;
import java.util.function.Consumer;
import java.util.function.Predicate;
import java.util.function.Supplier;
import keel.client.Event;
import keel.client.KeelClient;
import keel.client.Range;
import keel.client.Watch;
import keel.client.WatchOptions;
import keel.client.config.Offers.Offer;
import keel.client.errors.KeelException;
import keel.client.internal.live.CacheFile;
import keel.client.internal.live.FirstContact;
import keel.client.internal.live.Json;
import keel.client.internal.live.KeptKey;
import keel.client.internal.live.Worker;
import org.slf4j.Logger;
import org.slf4j.LoggerFactory;

/**
 * The keys under a prefix as an object that follows their changes and staged releases. It keeps the
 * last good version through bad ones and through outages, and reports to the cluster what it runs.
 * It is thread-safe, and ends when it or its client is closed.
 *
 * <pre>{@code
 * record Shop(String greeting, int limit) {}
 *
 * LiveConfig<Shop> config = LiveConfig.load(keel, "config/shop/", Shop.class);
 * Shop shop = config.current().value();  // Take it once for each request.
 * }</pre>
 *
 * @param <T> the program's type
 * @see ConfigOptions
 */
public final class LiveConfig<T> implements AutoCloseable {
  private static final Logger LOG = LoggerFactory.getLogger(LiveConfig.class);
  private static final String INSTANCES = "__keel/instances/";
  // No event tells of a cluster that was restored to an older revision.
  private static final long REREAD_MS = 60_000;
  // A release reaches all instances at once, so each waits a random time before it reads.
  private static final long PAUSE_MS_MIN = 20;
  private static final long PAUSE_MS_MAX = 200;
  private static final int RESTART_NAMES_MAX = 20;
  private static final int RESTART_NAME_BYTES_MAX = 200;

  private final KeelClient keel;
  private final String prefix;
  private final Identity identity;
  private final Consumer<? super ConfigVersion<T>> onChange;
  private final Supplier<? extends Collection<String>> needsRestart;
  private final BooleanSupplier isHealthy;
  private final boolean checksEachChange;
  private final LastGood lastGood;
  private final Worker worker;
  private final Offers offers;
  private final Judge<T> judge;
  private volatile ConfigVersion<T> current;
  private volatile Rejection rejected;
  // The monitor guards the following fields. The values of the report are null until the config
  // follows.
  private KeptKey.Values reportValues;
  private KeptKey report;
  // The first version is saved at the start. This is null if the cluster has not offered it.
  private Offer firstOffer;
  private boolean isClosed;

  private LiveConfig(KeelClient keel, String prefix, ConfigOptions<T> options) {
    if (!prefix.endsWith("/")) {
      throw new KeelException.InvalidArgument(
          "invalid prefix \"" + prefix + "\" of a config: it must end in /, as in config/shop/");
    }
    // A config that contains its own reports would change with each of them.
    if (prefix.startsWith("__keel/")) {
      throw new KeelException.InvalidArgument(
          "invalid prefix \"" + prefix + "\" of a config: Keel itself uses __keel/");
    }
    this.keel = keel;
    this.prefix = prefix;
    identity = Identity.of(options, System.getenv());
    onChange = options.onChange;
    needsRestart = options.needsRestart;
    isHealthy = options.isHealthy;
    checksEachChange = options.checksEachChange;
    lastGood = new LastGood(new CacheFile(options.cacheDirectory, "config", prefix));
    worker = new Worker("the config " + prefix);
    offers = new Offers(prefix, identity);
    judge = new Judge<>(prefix, options, worker);
  }

  /** Like {@link #load(KeelClient, String, ConfigOptions)}, with the default options. */
  public static <T> LiveConfig<T> load(KeelClient keel, String prefix, Class<T> type) {
    return load(keel, prefix, ConfigOptions.of(type));
  }

  /**
   * Loads the keys under a prefix that ends in {@code /} as an object, and follows their changes.
   * If the cluster is unavailable for three seconds, or offers nothing acceptable, it takes the
   * cache.
   *
   * @throws KeelException.Unavailable if the cluster is unavailable and there is no usable cache
   * @throws KeelException.InvalidArgument if all versions are rejected; the message has the reason
   */
  public static <T> LiveConfig<T> load(KeelClient keel, String prefix, ConfigOptions<T> options) {
    LiveConfig<T> config = prepare(keel, prefix, options);
    config.start();
    return config;
  }

  /**
   * Finds the first version as {@link #load} does, but does not save, report or follow it until
   * {@link #start}. This is for frameworks in which only the start of the application shows whether
   * a version is good. A config that was never started needs no close.
   */
  public static <T> LiveConfig<T> prepare(
      KeelClient keel, String prefix, ConfigOptions<T> options) {
    var config = new LiveConfig<>(keel, prefix, options);
    config.current = config.findFirst(options);
    return config;
  }

  /** Saves, reports and follows a prepared config. It does nothing after a start or a close. */
  public synchronized void start() {
    follow();
    if (report == null && !isClosed) {
      report =
          new KeptKey(
              keel,
              "the report under " + INSTANCES + prefix,
              lease -> INSTANCES + prefix + "@" + Long.toHexString(lease),
              reportValues,
              isHealthy);
    }
  }

  /**
   * Saves and follows a prepared config, but does not report it until {@link #start}. This is for
   * an application that needs the changes while its start may still fail.
   */
  public synchronized void follow() {
    if (reportValues != null || isClosed) {
      return;
    }
    if (firstOffer != null) {
      lastGood.remember(firstOffer);
      firstOffer = null;
    } else if (current.fromCache()) {
      LOG.warn("The config {} begins with version {}", prefix, current);
    }
    reportValues = makeReport();
    worker.start("keel-config", this::runRound, this::closeReport);
  }

  /** Returns the version that this instance runs. It never blocks, and works after a close too. */
  public ConfigVersion<T> current() {
    return current;
  }

  /** Returns the version that this instance has refused, for as long as that is on offer. */
  public Optional<Rejection> rejected() {
    return Optional.ofNullable(rejected);
  }

  /**
   * Stops following the changes, and removes the report. It waits up to five seconds for a running
   * callback, unless that is the caller.
   */
  @Override
  public void close() {
    synchronized (this) {
      isClosed = true;
    }
    worker.close();
  }

  private ConfigVersion<T> findFirst(ConfigOptions<T> options) {
    KeelException outage = null;
    try {
      awaitCluster(options);
      List<Offer> offered = offers.read(keel.withTimeout(FirstContact.CALL_TIMEOUT)).offers();
      firstOffer = choose(offered).orElse(null);
      if (firstOffer != null) {
        return accept(firstOffer, false).orElseThrow();
      }
    } catch (KeelException e) {
      if (FirstContact.isFatal(e)) {
        throw e;
      }
      outage = e;
    }
    List<Offer> cached = lastGood.versions();
    var found = cached.stream().flatMap(offer -> accept(offer, true).stream()).findFirst();
    if (found.isEmpty() && options.isOptional) {
      found = accept(new Offer(RawConfig.EMPTY, false), false);
    }
    if (found.isPresent()) {
      return found.get();
    }
    String fallback =
        cached.stream()
            .findFirst()
            .map(
                offer -> "the cache was rejected: " + judge.judge(offer.raw()).rejection().reason())
            .orElse("there is no usable cache");
    if (outage != null) {
      throw new KeelException.Unavailable(
          "cannot load the config %s: %s; %s".formatted(prefix, outage.getMessage(), fallback));
    }
    throw new KeelException.InvalidArgument(
        "cannot load the config %s: version %s was rejected: %s; %s"
            .formatted(prefix, rejected.version(), rejected.reason(), fallback));
  }

  private void awaitCluster(ConfigOptions<T> options) {
    try {
      FirstContact.await(keel, prefix, options.startTimeout);
    } catch (KeelException.Unavailable e) {
      // If the start depends on the cluster, a slow one gets the longer timeout of the read.
      if (options.isOptional || !lastGood.versions().isEmpty()) {
        throw e;
      }
    }
  }

  /** Returns the first acceptable offer, and notes the first one that is not. */
  private Optional<Offer> choose(List<Offer> offered) {
    lastGood.dropCandidateUnlessIn(offered);
    Set<String> known = new HashSet<>();
    offered.forEach(offer -> known.add(offer.version()));
    lastGood.promoted().ifPresent(offer -> known.add(offer.version()));
    if (current != null) {
      known.add(current.version());
      if (checksEachChange) {
        judge.forgetAcceptedExcept(current.version());
      }
    }
    judge.retain(known);
    var found = offered.stream().filter(offer -> accept(offer, false).isPresent()).findFirst();
    rejected = judge.judge(offered.get(0).raw()).rejection();
    return found;
  }

  private Optional<ConfigVersion<T>> accept(Offer offer, boolean fromCache) {
    return Optional.ofNullable(judge.judge(offer.raw()).value())
        .map(value -> new ConfigVersion<>(value, offer.raw(), offer.isCandidate(), fromCache));
  }

  private void runRound() {
    Offers.Reading reading = offers.read(keel);
    worker.noteSuccess();
    lastGood.retry();
    Optional<Offer> chosen = choose(reading.offers());
    if (chosen.isPresent()) {
      // Until a start has tried its settings, a version must not replace the last good one.
      if (chosen.get().isCandidate() || needsRestart.get().isEmpty()) {
        lastGood.remember(chosen.get());
      }
      accept(chosen.get(), false).ifPresent(this::adopt);
    } else if (current.isCandidate()) {
      // The candidate was acceptable, so it is no longer on offer.
      lastGood
          .promoted()
          .flatMap(offer -> accept(offer, lastGood.isPromotedFromCache()))
          .ifPresent(this::adopt);
    }
    setReport(makeReport());
    worker.clearWakeups();
    var next = WatchOptions.fromRevision(reading.revision() + 1);
    try (Watch<Event> keys = keel.watch(Range.prefix(prefix), next);
        Watch<Event> release = watchRelease(next)) {
      wakeOnEvent(keys, event -> true);
      if (release != null) {
        wakeOnEvent(release, event -> reading.isChosen() || isChosenBy(event));
      }
      // The random part keeps many instances from reading at the same moment.
      long waitMs = ThreadLocalRandom.current().nextLong(REREAD_MS * 3 / 4, REREAD_MS);
      if (worker.await(Duration.ofMillis(waitMs))) {
        long pauseMs = ThreadLocalRandom.current().nextLong(PAUSE_MS_MIN, PAUSE_MS_MAX);
        worker.pause(Duration.ofMillis(pauseMs));
      }
    }
  }

  private boolean isChosenBy(Event release) {
    return release.type() == Event.Type.PUT
        && identity.isChosen(prefix, Json.parse(release.entry().bytes()));
  }

  private Watch<Event> watchRelease(WatchOptions next) {
    try {
      return keel.watch(Range.key(Offers.RELEASES + prefix), next);
    } catch (KeelException.Denied e) {
      Offers.rethrowRefusedLogin(e);
      // The read of the release has warned of that.
      return null;
    }
  }

  private void wakeOnEvent(Watch<Event> watch, Predicate<Event> matters) {
    watch
        .listen(
            event -> {
              if (matters.test(event)) {
                worker.wake();
              }
            })
        .exceptionally(
            error -> {
              worker.wake();
              return null;
            });
  }

  private void adopt(ConfigVersion<T> next) {
    boolean isNew = !next.version().equals(current.version());
    current = next;
    if (isNew) {
      LOG.info("The config {} has changed to version {}", prefix, next);
      Throwable failure = worker.callProgram(() -> onChange.accept(next));
      if (failure != null) {
        LOG.warn("The callback of the config {} has failed", prefix, failure);
      }
    }
  }

  private synchronized void setReport(KeptKey.Values values) {
    reportValues = values;
    if (report != null) {
      report.set(values);
    }
  }

  private void closeReport() {
    KeptKey started;
    synchronized (this) {
      isClosed = true;
      started = report;
    }
    if (started != null) {
      started.close();
    }
  }

  /** Returns the names in the order and within the limits of a report. */
  static List<String> limitRestartNames(Collection<String> names) {
    return names.stream()
        .map(name -> Judge.truncate(name, RESTART_NAME_BYTES_MAX))
        .distinct()
        .sorted()
        .limit(RESTART_NAMES_MAX)
        .toList();
  }

  private KeptKey.Values makeReport() {
    ObjectNode json = Json.newObject().put("prefix", prefix).put("instance", identity.name());
    json.set("labels", Json.fromLabels(identity.labels()));
    json.put("version", current.version());
    if (rejected != null) {
      json.putObject("rejected")
          .put("version", rejected.version())
          .put("reason", rejected.reason());
    }
    List<String> names = limitRestartNames(needsRestart.get());
    if (!names.isEmpty()) {
      names.forEach(json.putArray("needs_restart")::add);
    }
    return new KeptKey.Values(json.toString(), json.put("unhealthy", true).toString());
  }
}
