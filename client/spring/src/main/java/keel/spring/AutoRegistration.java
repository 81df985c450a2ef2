package keel.spring;

import java.net.InetAddress;
import java.time.Duration;
import java.util.Objects;
import keel.client.errors.KeelException;
import org.slf4j.Logger;
import org.slf4j.LoggerFactory;
import org.springframework.boot.availability.AvailabilityChangeEvent;
import org.springframework.boot.availability.ReadinessState;
import org.springframework.boot.context.properties.bind.Binder;
import org.springframework.boot.context.properties.bind.DefaultValue;
import org.springframework.cloud.client.discovery.event.InstanceRegisteredEvent;
import org.springframework.cloud.client.serviceregistry.AutoServiceRegistration;
import org.springframework.cloud.commons.util.InetUtils;
import org.springframework.context.ApplicationContext;
import org.springframework.context.ApplicationListener;
import org.springframework.context.SmartLifecycle;
import org.springframework.core.env.Environment;

/** Registers the application while its web server runs and it is ready to accept traffic. */
final class AutoRegistration
    implements AutoServiceRegistration,
        SmartLifecycle,
        ApplicationListener<AvailabilityChangeEvent<ReadinessState>> {
  private static final Logger LOG = LoggerFactory.getLogger(AutoRegistration.class);

  private final ApplicationContext context;
  private final KeelSettings settings;
  private final KeelServiceRegistry registry;
  private final KeelRegistration registration;
  private volatile Duration shutdownDelay;
  private volatile boolean isRunning;
  private boolean isReady;

  /** The properties under {@code keel.discovery}. */
  record Options(
      String host,
      Integer port,
      @DefaultValue("1") int weight,
      @DefaultValue("500ms") Duration shutdownDelay) {}

  AutoRegistration(
      ApplicationContext context,
      KeelSettings settings,
      KeelServiceRegistry registry,
      KeelRegistration registration) {
    this.context = context;
    this.settings = settings;
    this.registry = registry;
    this.registration = registration;
  }

  /** The web server starts and stops in phases that are at least 1,024 below the default. */
  @Override
  public int getPhase() {
    return DEFAULT_PHASE - 512;
  }

  @Override
  public synchronized void start() {
    Environment environment = context.getEnvironment();
    Binder binder = Binder.get(environment);
    Options options = binder.bindOrCreate("keel.discovery", Options.class);
    String service = environment.getProperty("spring.application.name", "");
    int port =
        Objects.requireNonNullElse(
            options.port(), environment.getProperty("local.server.port", Integer.class, 0));
    if (port <= 0) {
      return;
    }
    if (service.isEmpty()) {
      LOG.warn("The application does not register in Keel: set spring.application.name");
      return;
    }
    String host = options.host() != null ? options.host() : findHost(binder);
    describe(service, host.contains(":") && !host.startsWith("[") ? "[" + host + "]" : host, port);
    registration.setSecure(usesTls(binder));
    registration.getMetadata().put(KeelDiscoveryClient.WEIGHT, Integer.toString(options.weight()));
    shutdownDelay = options.shutdownDelay();
    isRunning = true;
    if (isReady) {
      register();
    } else {
      LOG.info("The application registers in Keel when it is ready, after its runners have ended");
    }
  }

  @Override
  public synchronized void onApplicationEvent(AvailabilityChangeEvent<ReadinessState> event) {
    boolean wasReady = isReady;
    isReady = event.getState() == ReadinessState.ACCEPTING_TRAFFIC;
    if (!isRunning || isReady == wasReady) {
      return;
    }
    if (isReady) {
      register();
    } else {
      registry.deregister(registration);
    }
  }

  private void register() {
    String service = registration.getServiceId();
    try {
      registry.register(registration);
    } catch (KeelException.Denied e) {
      throw new KeelException.Denied(
          "cannot register under services/%s/: grant that, or set keel.discovery.register=false: %s"
              .formatted(service, e.getMessage()),
          e);
    }
    String address = registration.getInstanceId();
    if (registry.wasAccepted(registration)) {
      LOG.info("Registered {} as an instance of {}", address, service);
    } else {
      LOG.warn("{} joins {} once its health is UP and the cluster answers", address, service);
    }
    context.publishEvent(new InstanceRegisteredEvent<>(this, registration));
  }

  @Override
  public synchronized void stop() {
    isRunning = false;
    registry.deregister(registration);
    // Callers need a moment to hear of that, and the web server refuses them as soon as it stops.
    try {
      Thread.sleep(shutdownDelay.toMillis());
    } catch (InterruptedException e) {
      Thread.currentThread().interrupt();
    }
  }

  @Override
  public boolean isRunning() {
    return isRunning;
  }

  private void describe(String service, String host, int port) {
    registration.setServiceId(service);
    registration.setHost(host);
    registration.setPort(port);
    registration.setInstanceId(host + ":" + port);
    registration.getMetadata().putAll(settings.labels());
  }

  private String findHost(Binder binder) {
    InetAddress address = binder.bind("server.address", InetAddress.class).orElse(null);
    if (address == null || address.isAnyLocalAddress()) {
      InetUtils interfaces = context.getBeanProvider(InetUtils.class).getIfAvailable();
      address = interfaces == null ? null : interfaces.findFirstNonLoopbackAddress();
    }
    if (address == null) {
      throw new IllegalStateException("cannot find this host's address: set keel.discovery.host");
    }
    return address.getHostAddress();
  }

  record Ssl(
      @DefaultValue("true") boolean enabled, String bundle, String keyStore, String certificate) {}

  // Spring Boot uses TLS as soon as a certificate is set, unless it is switched off.
  private static boolean usesTls(Binder binder) {
    return binder.bind("server.ssl", Ssl.class).map(Ssl::enabled).orElse(false);
  }
}
