package keel.client.internal;

import java.time.Duration;
import java.util.List;

/** The checked options of a client. An empty user means that the client does not log in. */
public record Settings(
    List<Endpoint> endpoints,
    TlsFiles tls,
    String user,
    String password,
    Duration timeout,
    boolean singleCalls) {
  /** Leaves out the password. */
  @Override
  public String toString() {
    return "Settings" + endpoints;
  }
}
