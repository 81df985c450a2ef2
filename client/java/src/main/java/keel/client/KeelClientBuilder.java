package keel.client;

import java.nio.file.Path;
import java.time.Duration;
import java.util.Arrays;
import java.util.List;
import java.util.Locale;
import java.util.Map;
import java.util.Objects;
import java.util.concurrent.ConcurrentHashMap;
import keel.client.errors.KeelException;
import keel.client.internal.Dispatcher;
import keel.client.internal.Endpoint;
import keel.client.internal.Settings;
import keel.client.internal.Time;
import keel.client.internal.TlsFiles;

/**
 * Collects the options of a {@link KeelClient}.
 *
 * <p>Without {@link #endpoints}, the options that you have not set come from keelctl's variables:
 * {@code KEELCTL_ENDPOINTS}, {@code _CACERT}, {@code _CERT}, {@code _KEY}, {@code _USER}, {@code
 * _PASSWORD}, {@code _INSECURE_TRANSPORT} and {@code _INSECURE_SKIP_TLS_VERIFY}, or else from those
 * with {@code ETCDCTL}. The default endpoint is 127.0.0.1:2379.
 */
public final class KeelClientBuilder {
  private static final String DEFAULT_ENDPOINT = "127.0.0.1:2379";

  private List<String> endpoints;
  private Path ca;
  private Path certificate;
  private Path key;
  private String user;
  private String password;
  private Duration timeout = Duration.ofSeconds(30);
  private Codec codec;
  private boolean etcdLocks;
  private boolean singleCalls;

  KeelClientBuilder() {}

  /**
   * Sets the addresses of members, as HOST:PORT with or without {@code http://} or {@code
   * https://}. One is enough, because the client finds the others. An address without a scheme uses
   * TLS if a TLS file is set.
   */
  public KeelClientBuilder endpoints(String... endpoints) {
    return endpoints(List.of(endpoints));
  }

  /** Sets the addresses of members. See {@link #endpoints(String...)}. */
  public KeelClientBuilder endpoints(List<String> endpoints) {
    this.endpoints = List.copyOf(endpoints);
    return this;
  }

  /**
   * Sets the PEM file of the CAs that sign the members' certificates. The default is the JVM's
   * trust store. The client reads all TLS files again for each new connection, so they can rotate.
   */
  public KeelClientBuilder trustedCa(Path file) {
    this.ca = Objects.requireNonNull(file);
    return this;
  }

  /** Sets the PEM files of this client's certificate and of its private key. */
  public KeelClientBuilder certificate(Path certificateFile, Path keyFile) {
    this.certificate = Objects.requireNonNull(certificateFile);
    this.key = Objects.requireNonNull(keyFile);
    return this;
  }

  /** Logs in as this user, and again whenever the token has expired. */
  public KeelClientBuilder login(String user, String password) {
    this.user = Objects.requireNonNull(user);
    this.password = Objects.requireNonNull(password);
    return this;
  }

  /** Sets the limit for one call with all its retries. The default is 30 seconds. */
  public KeelClientBuilder timeout(Duration timeout) {
    this.timeout = Expiry.checkPositive("timeout", timeout);
    return this;
  }

  /** Sets the format of the application's own objects. The default is JSON. */
  public KeelClientBuilder codec(Codec codec) {
    this.codec = Objects.requireNonNull(codec);
    return this;
  }

  /**
   * Keeps locks and elections at NAME/LEASE instead of under {@code __keel/locks/}, to share them
   * with etcd's clients. No other key may then begin with NAME/.
   */
  public KeelClientBuilder etcdLocks(boolean etcdLocks) {
    this.etcdLocks = etcdLocks;
    return this;
  }

  /**
   * Makes each call travel alone. Otherwise concurrent calls to one member travel together on one
   * stream, which is cheaper but hides them from a proxy.
   */
  public KeelClientBuilder singleCalls(boolean singleCalls) {
    this.singleCalls = singleCalls;
    return this;
  }

  /**
   * Returns a client. It connects when it is first used.
   *
   * @throws KeelException.InvalidArgument if an endpoint or a variable is invalid
   * @throws KeelException.Tls if a TLS file cannot be used
   */
  public KeelClient build() {
    var dispatcher = new Dispatcher(toSettings(System.getenv()));
    return new KeelClient(
        new Caller(
            dispatcher,
            new Threads(),
            new OpenLeases(),
            ConcurrentHashMap.newKeySet(),
            new Values(codec),
            etcdLocks,
            Time.toUs(timeout),
            null));
  }

  Settings toSettings(Map<String, String> environment) {
    var variables = new Variables(endpoints == null ? environment : Map.of());
    Path caFile = ca != null ? ca : variables.path("CACERT");
    Path certificateFile = certificate != null ? certificate : variables.path("CERT");
    Path keyFile = key != null ? key : variables.path("KEY");
    boolean tlsByDefault =
        caFile != null
            || certificateFile != null
            || keyFile != null
            || !variables.flag("INSECURE_TRANSPORT", true);
    String list =
        endpoints != null
            ? String.join(",", endpoints)
            : variables.text("ENDPOINTS", DEFAULT_ENDPOINT);
    // This comes before the split, because a password may contain commas.
    if (list.contains("@")) {
      throw new KeelException.InvalidArgument(
          "invalid endpoint with an @: want HOST:PORT, and the user and password in login()");
    }
    List<Endpoint> parsed =
        Arrays.stream(list.split(","))
            .filter(text -> !text.isBlank())
            .map(text -> Endpoint.parse(text, tlsByDefault))
            .toList();
    if (parsed.isEmpty()) {
      throw new KeelException.InvalidArgument("no endpoint is given: name at least one member");
    }
    boolean verifies = !variables.flag("INSECURE_SKIP_TLS_VERIFY", false);
    TlsFiles tls =
        tlsByDefault || parsed.stream().anyMatch(Endpoint::usesTls)
            ? new TlsFiles(caFile, certificateFile, keyFile, verifies)
            : null;
    if (user != null) {
      return new Settings(parsed, tls, user, password, timeout, singleCalls);
    }
    String name = variables.text("USER", "");
    String secret = variables.text("PASSWORD", "");
    int colon = secret.isEmpty() ? name.indexOf(':') : -1;
    return colon < 0
        ? new Settings(parsed, tls, name, secret, timeout, singleCalls)
        : new Settings(
            parsed, tls, name.substring(0, colon), name.substring(colon + 1), timeout, singleCalls);
  }

  /** Reads the environment by keelctl's rules. An empty variable counts as missing. */
  private record Variables(Map<String, String> environment) {
    String text(String name, String fallback) {
      for (String prefix : List.of("KEELCTL_", "ETCDCTL_")) {
        String value = environment.getOrDefault(prefix + name, "");
        if (!value.isEmpty()) {
          return value;
        }
      }
      return fallback;
    }

    Path path(String name) {
      String text = text(name, null);
      return text == null ? null : Path.of(text);
    }

    boolean flag(String name, boolean fallback) {
      String text = text(name, Boolean.toString(fallback));
      return switch (text.toLowerCase(Locale.ROOT)) {
        case "1", "t", "true" -> true;
        case "0", "f", "false" -> false;
        default ->
            throw new KeelException.InvalidArgument(
                "invalid value \"" + text + "\" of KEELCTL_" + name + ": want true or false");
      };
    }
  }
}
