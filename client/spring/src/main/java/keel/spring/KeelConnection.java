package keel.spring;

import java.util.List;
import keel.client.KeelClient;
import org.springframework.boot.context.properties.bind.Binder;
import org.springframework.core.env.ConfigurableEnvironment;

/** The one client that the config, the registration and the discovery of an application share. */
record KeelConnection(KeelSettings settings, KeelClient client) implements AutoCloseable {
  /** Takes the settings of an import if there is one, so that config cannot redirect the client. */
  static KeelConnection open(ConfigurableEnvironment environment) {
    List<KeelImport> imports = KeelImport.findAll(environment);
    KeelSettings settings =
        imports.isEmpty() ? KeelSettings.bind(Binder.get(environment)) : imports.get(0).settings();
    return new KeelConnection(settings, settings.newClient());
  }

  @Override
  public void close() {
    client.close();
  }
}
