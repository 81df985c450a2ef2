package keel.spring;

import java.util.Map;
import org.springframework.boot.context.event.ApplicationEnvironmentPreparedEvent;
import org.springframework.boot.context.event.ApplicationFailedEvent;
import org.springframework.boot.context.event.SpringApplicationEvent;
import org.springframework.context.ApplicationListener;
import org.springframework.core.Ordered;
import org.springframework.core.env.ConfigurableEnvironment;
import org.springframework.core.env.MapPropertySource;

/** Sets the starter's defaults, and notes the versions of a failed start. Spring calls it. */
public final class StartupListener implements ApplicationListener<SpringApplicationEvent>, Ordered {
  // The load balancer would keep a dead instance for 35 seconds, though the list is in memory.
  private static final Map<String, Object> DEFAULTS =
      Map.of("spring.cloud.loadbalancer.cache.enabled", "false");

  private ConfigurableEnvironment environment;

  /** It comes after the imports are loaded, and before the logging system, which may fail. */
  @Override
  public int getOrder() {
    return Ordered.HIGHEST_PRECEDENCE + 15;
  }

  @Override
  public void onApplicationEvent(SpringApplicationEvent event) {
    if (event instanceof ApplicationEnvironmentPreparedEvent prepared) {
      environment = prepared.getEnvironment();
      // An earlier recording would see Spring Cloud read all settings in search of encrypted ones.
      KeelImport.findAll(environment).forEach(each -> each.reads.beginStart());
      if (environment.getProperty("keel.discovery.enabled", Boolean.class, true)) {
        environment.getPropertySources().addLast(new MapPropertySource("keelDefaults", DEFAULTS));
      }
    } else if (event instanceof ApplicationFailedEvent failed && environment != null) {
      KeelImport.findAll(environment).forEach(each -> each.noteFailedStart(failed.getException()));
    }
  }
}
