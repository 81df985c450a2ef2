package keel.spring;

import java.util.ArrayList;
import java.util.List;
import java.util.TreeSet;
import java.util.concurrent.CountDownLatch;
import java.util.concurrent.TimeUnit;
import keel.client.KeelClient;
import keel.client.config.Rejection;
import keel.client.errors.KeelException;
import org.slf4j.Logger;
import org.slf4j.LoggerFactory;
import org.springframework.beans.factory.DisposableBean;
import org.springframework.beans.factory.InitializingBean;
import org.springframework.beans.factory.config.BeanPostProcessor;
import org.springframework.boot.availability.AvailabilityChangeEvent;
import org.springframework.boot.availability.ReadinessState;
import org.springframework.context.ApplicationEvent;
import org.springframework.context.ApplicationListener;
import org.springframework.context.ConfigurableApplicationContext;
import org.springframework.context.event.ContextClosedEvent;
import org.springframework.context.event.ContextRefreshedEvent;
import org.springframework.core.Ordered;

/**
 * Keeps the imports of an application current, and tells which versions it runs. It is thread-safe.
 *
 * <p>It processes no beans. It is a post-processor only because Spring creates those at the right
 * moment: when all beans are defined, and before it creates those of the application.
 */
public final class KeelConfig
    implements BeanPostProcessor,
        Ordered,
        InitializingBean,
        DisposableBean,
        ApplicationListener<ApplicationEvent> {
  private static final Logger LOG = LoggerFactory.getLogger(KeelConfig.class);
  private static final long RUNNERS_WAIT_S = 5;

  private final ConfigurableApplicationContext context;
  private final KeelClient keel;
  private final BeanDefaults defaults;
  private final List<KeelImport> imports;
  private final RestartCheck restartCheck;
  private final CountDownLatch startEnded = new CountDownLatch(1);
  // It lets the imports change one at a time, so that each is checked against the others.
  private final Object changeLock = new Object();
  private volatile boolean isStopping;
  private BeanCheck check;
  private Refresher refresher;

  /**
   * The state of one import.
   *
   * @param prefix the imported prefix
   * @param version the version that the application runs
   * @param candidate whether that is the candidate of a release
   * @param fromCache whether it comes from the local disk, and the cluster has not confirmed it yet
   * @param rejected the version on offer that the application has refused, or null
   * @param needsRestart the sorted names of the settings of {@code version} that take effect only
   *     at the next start
   */
  public record Status(
      String prefix,
      String version,
      boolean candidate,
      boolean fromCache,
      Rejection rejected,
      List<String> needsRestart) {}

  KeelConfig(ConfigurableApplicationContext context, KeelClient keel, BeanDefaults defaults) {
    this.defaults = defaults;
    this.context = context;
    this.keel = keel;
    imports = KeelImport.findAll(context.getEnvironment());
    restartCheck = new RestartCheck(context);
  }

  /** Returns the state of each import, the one with the highest precedence first. */
  public List<Status> status() {
    return imports.stream().map(KeelImport::status).toList();
  }

  /** Returns whether any import runs a version from the cache. */
  public boolean isFromCache() {
    return status().stream().anyMatch(Status::fromCache);
  }

  @Override
  public int getOrder() {
    return Ordered.HIGHEST_PRECEDENCE;
  }

  @Override
  public void afterPropertiesSet() {
    if (imports.isEmpty()) {
      return;
    }
    check = new BeanCheck(context, defaults);
    refresher = new Refresher(context, check, restartCheck);
    try {
      loadAll();
    } catch (RuntimeException e) {
      destroy();
      throw e;
    }
    status().forEach(status -> LOG.info("Loaded the config {}", status));
  }

  @Override
  public void onApplicationEvent(ApplicationEvent event) {
    if (imports.isEmpty()) {
      return;
    }
    if (event instanceof AvailabilityChangeEvent<?> change
        && change.getState() == ReadinessState.ACCEPTING_TRAFFIC
        && event.getSource() == context) {
      follow();
      imports.forEach(KeelImport::report);
    } else if (event instanceof ContextRefreshedEvent && event.getSource() == context) {
      var timer = new Thread(this::followDespiteRunners, "keel-start");
      timer.setDaemon(true);
      timer.start();
    } else if (event instanceof ContextClosedEvent && event.getSource() == context) {
      destroy();
    }
  }

  @Override
  public void destroy() {
    isStopping = true;
    startEnded.countDown();
    imports.forEach(KeelImport::close);
  }

  /** Only a successful start shows that the versions are good, so they are saved now. */
  private synchronized void follow() {
    if (startEnded.getCount() > 0) {
      startEnded.countDown();
      // The start may have read settings from a preview that was then rejected or replaced.
      imports.forEach(each -> each.setNeedsRestart(restartCheck.findSettings(each)));
      imports.forEach(KeelImport::follow);
    }
  }

  // A runner may do the whole work of the application, so it gets the changes. But it may also
  // still fail the start, so the report waits.
  private void followDespiteRunners() {
    try {
      if (!startEnded.await(RUNNERS_WAIT_S, TimeUnit.SECONDS)) {
        LOG.info("The application reports its config to Keel when its runners have ended");
        follow();
      }
    } catch (InterruptedException e) {
      Thread.currentThread().interrupt();
    }
  }

  /**
   * Loads each import with a version that has no problems at all. A problem may also come from
   * another import's preview, or a dry run that differs from the real bean. So if no import can be
   * loaded, one may ignore the problems that the application has without its keys too.
   */
  private void loadAll() {
    List<KeelImport> pending = new ArrayList<>(imports);
    while (!pending.isEmpty()) {
      List<KeelException> failures = new ArrayList<>();
      if (!loadOne(pending, null, failures) && !loadOne(pending, PropertySet.EMPTY, failures)) {
        throw failures.get(0);
      }
    }
  }

  private boolean loadOne(
      List<KeelImport> pending, PropertySet baseline, List<KeelException> failures) {
    Thread starter = Thread.currentThread();
    for (KeelImport each : pending) {
      try {
        PropertySet first =
            each.load(
                keel,
                () -> ApplicationHealth.isUp(context),
                next -> {
                  if (Thread.currentThread() == starter) {
                    check.check(each, next, baseline);
                  } else {
                    change(each, next);
                  }
                });
        refresher.changeEnvironment(each, first);
        each.reads.recordFrameworkSettings(first);
        return pending.remove(each);
      } catch (KeelException.InvalidArgument | KeelException.Unavailable e) {
        failures.add(e);
      }
    }
    return false;
  }

  private void change(KeelImport changed, PropertySet next) {
    synchronized (changeLock) {
      if (!isStopping) {
        checkAndApply(changed, next);
        return;
      }
    }
    // A closed config neither saves nor reports the version that it was checking.
    changed.close();
  }

  /** The check includes the refresh, so that a bean which fails in it rejects the version too. */
  private void checkAndApply(KeelImport changed, PropertySet next) {
    PropertySet running = changed.source.get();
    check.check(changed, next, running);
    try {
      refresher.refresh(changed, next);
    } catch (RuntimeException e) {
      LOG.warn(
          "The refresh with {} has failed, and is taken back; the changed settings are {}",
          changed.source.getName(),
          new TreeSet<>(running.findChanges(next)),
          e);
      try {
        refresher.refresh(changed, running);
      } catch (RuntimeException again) {
        LOG.error("The refresh with the last good version has failed too", again);
      }
      throw new IllegalArgumentException("the refresh failed: " + Problem.describeFailure(e));
    } finally {
      changed.setNeedsRestart(restartCheck.findSettings(changed));
    }
  }
}
