package keel.spring;

import java.nio.file.Path;
import java.time.Duration;
import java.util.HashMap;
import java.util.List;
import java.util.Map;
import keel.client.KeelClient;
import keel.client.KeelClientBuilder;
import org.springframework.boot.context.properties.bind.Bindable;
import org.springframework.boot.context.properties.bind.Binder;
import org.springframework.util.StringUtils;

/** The properties under {@code keel} that say how to reach the cluster. Null means not set. */
record KeelSettings(
    List<String> endpoints,
    Path ca,
    Path certificate,
    Path key,
    String user,
    String password,
    String instance,
    Map<String, String> labels,
    Path cacheDirectory,
    Duration timeout,
    boolean etcdLocks,
    boolean singleCalls) {

  static KeelSettings bind(Binder binder) {
    var settings =
        new KeelSettings(
            binder.bind("keel.endpoints", Bindable.listOf(String.class)).orElse(List.of()),
            bindPath(binder, "keel.tls.ca"),
            bindPath(binder, "keel.tls.certificate"),
            bindPath(binder, "keel.tls.key"),
            bindText(binder, "keel.user"),
            bindText(binder, "keel.password"),
            bindText(binder, "keel.instance"),
            bindLabels(binder),
            bindPath(binder, "keel.cache-directory"),
            binder.bind("keel.timeout", Duration.class).orElse(null),
            binder.bind("keel.etcd-locks", Boolean.class).orElse(false),
            binder.bind("keel.single-calls", Boolean.class).orElse(false));
    if ((settings.certificate == null) != (settings.key == null)) {
      throw new IllegalArgumentException("set both keel.tls.certificate and keel.tls.key, or none");
    }
    if ((settings.user == null) != (settings.password == null)) {
      throw new IllegalArgumentException("set both keel.user and keel.password, or none");
    }
    return settings;
  }

  /** Without endpoints, the client reads keelctl's variables. */
  KeelClient newClient() {
    KeelClientBuilder builder = KeelClient.builder().etcdLocks(etcdLocks).singleCalls(singleCalls);
    if (!endpoints.isEmpty()) {
      builder.endpoints(endpoints);
    }
    if (ca != null) {
      builder.trustedCa(ca);
    }
    if (certificate != null) {
      builder.certificate(certificate, key);
    }
    if (user != null) {
      builder.login(user, password);
    }
    if (timeout != null) {
      builder.timeout(timeout);
    }
    return builder.build();
  }

  /** Leaves out the password. */
  @Override
  public String toString() {
    return "Keel at " + endpoints;
  }

  private static String bindText(Binder binder, String name) {
    String text = binder.bind(name, String.class).orElse(null);
    return StringUtils.hasLength(text) ? text : null;
  }

  private static Path bindPath(Binder binder, String name) {
    String text = bindText(binder, name);
    return text == null ? null : Path.of(text);
  }

  // Spring shows the variable KEEL_LABELS as this property, so it may be text or a map.
  private static Map<String, String> bindLabels(Binder binder) {
    String text = binder.bind("keel.labels", String.class).orElse(null);
    if (text == null) {
      return binder
          .bind("keel.labels", Bindable.mapOf(String.class, String.class))
          .orElse(Map.of());
    }
    Map<String, String> labels = new HashMap<>();
    for (String item : StringUtils.tokenizeToStringArray(text, ",")) {
      String[] parts = item.split("=", 2);
      if (parts.length != 2 || parts[0].isEmpty()) {
        throw new IllegalArgumentException(
            "invalid label \""
                + item
                + "\" in keel.labels: want NAME=VALUE, as in zone=a,tier=web");
      }
      labels.put(parts[0].strip(), parts[1].strip());
    }
    return labels;
  }
}
