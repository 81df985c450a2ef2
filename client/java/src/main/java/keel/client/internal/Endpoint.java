package keel.client.internal;

import java.net.URI;
import java.net.URISyntaxException;
import java.util.Locale;
import java.util.regex.Matcher;
import java.util.regex.Pattern;
import keel.client.errors.KeelException;

/** The address of a member. */
public record Endpoint(String host, int port, boolean usesTls) {
  private static final int DEFAULT_PORT = 2379;
  private static final Pattern SYNTAX =
      Pattern.compile(
          "(?:(https?)://)?(?:\\[([0-9a-f]*:[0-9a-f:.]+)]|([\\w.-]+))(?::(\\d{1,5}))?/?");

  /** Parses an address. One without a scheme uses TLS if {@code tlsByDefault} is set. */
  public static Endpoint parse(String text, boolean tlsByDefault) {
    Matcher parts = SYNTAX.matcher(text.strip().toLowerCase(Locale.ROOT));
    if (!parts.matches()) {
      throw new KeelException.InvalidArgument(
          "invalid endpoint \"" + text + "\": want HOST:PORT, with or without http:// or https://");
    }
    int port = parts.group(4) == null ? DEFAULT_PORT : Integer.parseInt(parts.group(4));
    if (port < 1 || port > 65535) {
      throw new KeelException.InvalidArgument(
          "invalid port in the endpoint \"" + text + "\": want 1 to 65535");
    }
    String host = parts.group(2) != null ? parts.group(2) : parts.group(3);
    try {
      // gRPC accepts only these hosts, and would say so only when it connects.
      new URI(null, null, host, port, null, null, null).parseServerAuthority();
    } catch (URISyntaxException e) {
      throw new KeelException.InvalidArgument(
          "invalid host in the endpoint \"" + text + "\": want an IP address, or a name without _");
    }
    return new Endpoint(
        host, port, parts.group(1) == null ? tlsByDefault : parts.group(1).equals("https"));
  }

  @Override
  public String toString() {
    return (usesTls ? "https://" : "")
        + (host.contains(":") ? "[" + host + "]" : host)
        + ":"
        + port;
  }
}
