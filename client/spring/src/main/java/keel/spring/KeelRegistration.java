package keel.spring;

import java.util.concurrent.ConcurrentHashMap;
import org.springframework.cloud.client.DefaultServiceInstance;
import org.springframework.cloud.client.serviceregistry.Registration;

/** The application's own instance. It gets its values when the web server has its port. */
final class KeelRegistration extends DefaultServiceInstance implements Registration {
  KeelRegistration() {
    super("", "", "", 0, false, new ConcurrentHashMap<>());
  }
}
