package keel.client.internal;

import io.grpc.Status;
import io.grpc.netty.shaded.io.netty.handler.ssl.NotSslRecordException;
import java.net.UnknownHostException;
import java.security.cert.CertificateException;
import java.util.Map;
import java.util.Objects;
import java.util.function.Function;
import javax.net.ssl.SSLException;
import keel.client.errors.KeelException;

/** Turns the statuses of gRPC into the exceptions of the API, and into words. */
final class Errors {
  // The details that follow these beginnings may contain any words.
  private static final Map<String, Function<String, KeelException>> TABLE_ERRORS =
      Map.of(
          "etcdserver: no such table or queue", KeelException.NotFound::new,
          "etcdserver: the row does not exist", KeelException.NotFound::new,
          "etcdserver: another row has the same value", KeelException.AlreadyExists::new,
          "etcdserver: the row does not have the expected value", KeelException.NotAsExpected::new,
          "etcdserver: the claim of the task has ended", KeelException.ClaimLost::new,
          "etcdserver: the value does not fit its table", KeelException.InvalidArgument::new,
          "etcdserver: invalid request for a table", KeelException.InvalidArgument::new,
          "etcdserver: no complete index fits the query", KeelException.InvalidArgument::new);

  // The outcome is unknown, because that cluster may be a restored one that the client will follow.
  static final Status FOREIGN_ANSWER =
      Status.UNAVAILABLE.withDescription("another cluster may have answered at this address");

  private Errors() {}

  static String textOf(Status status) {
    return Objects.requireNonNullElse(status.getDescription(), status.getCode().name());
  }

  /** Returns whether a member has sent this error, rather than the transport or a proxy. */
  static boolean isFromMember(Status status) {
    return textOf(status).startsWith("etcdserver:");
  }

  /** An error has no header. These are rare, and would mislead if another cluster sent them. */
  static boolean needsConfirmation(Status status) {
    return status.getCode() == Status.Code.UNIMPLEMENTED
        || textOf(status).startsWith("etcdserver: mvcc: required revision")
        || textOf(status).startsWith("etcdserver: requested lease not found");
  }

  static boolean isUnknownHost(Status status) {
    return findCause(status, UnknownHostException.class) != null;
  }

  static KeelException closed() {
    return new KeelException.Closed("the client is closed");
  }

  /** Returns the exception for an error that a member has sent. */
  static KeelException toException(Status status, Rpc rpc, Member member) {
    String text = textOf(status);
    for (var error : TABLE_ERRORS.entrySet()) {
      if (text.startsWith(error.getKey())) {
        return error.getValue().apply(text);
      }
    }
    // Some messages end with details or a quoted key, which may contain any words.
    String words = text.split("[\"(]", 2)[0];
    if (words.contains("authentication failed") || words.contains("too many wrong passwords")) {
      return new KeelException.Denied("the login failed: check the user and password: " + text);
    }
    if (words.contains("user name is empty")) {
      return new KeelException.Denied(
          "the cluster needs a login: set a user and password: " + text);
    }
    if (words.contains("revision has been compacted")) {
      return new KeelException.Compacted(text);
    }
    if (words.contains("requested lease not found")) {
      return new KeelException.LeaseNotFound(text);
    }
    if (words.contains("too many operations in txn")) {
      return new KeelException.InvalidArgument(
          text
              + ": split the transaction; transact allows 2,000 reads and writes, and commit as"
              + " many as the server's --max-txn-ops (128 by default)");
    }
    if (words.contains("request is too large") || words.contains("message larger than max")) {
      return new KeelException.InvalidArgument(
          text
              + ": write less at once, or raise the server's --max-request-bytes"
              + " (1.5 MiB by default)");
    }
    if (words.contains("not a decimal 64-bit number")) {
      return new KeelException.InvalidArgument(text);
    }
    return switch (status.getCode()) {
      case INVALID_ARGUMENT -> new KeelException.InvalidArgument(text);
      case PERMISSION_DENIED, UNAUTHENTICATED -> new KeelException.Denied(text);
      case ALREADY_EXISTS -> new KeelException.AlreadyExists(text);
      case OUT_OF_RANGE ->
          words.contains("future revision") || rpc != Rpc.TXN
              ? new KeelException.InvalidArgument(text)
              : new KeelException.OutOfRange(text);
      case UNIMPLEMENTED ->
          new KeelException.Unsupported(
              "the server is not Keel: if it is etcd, use etcd's own client; if it is a proxy, let"
                  + (" it forward the services keel.api.* (" + member + ": " + text + ")"));
      default -> new KeelException(text);
    };
  }

  /** Describes an exception in the client's own code or in its libraries. */
  static String explainOwnFailure(Throwable cause) {
    return cause instanceof LinkageError
        ? "the libraries on the class path do not fit together: give all of io.grpc one version, by"
            + (" importing io.grpc:grpc-bom (" + cause + ")")
        : "the client has failed unexpectedly (" + cause + ")";
  }

  /** Returns why TLS has failed for good, or null if the error is of another kind. */
  static String explainTls(Status status) {
    if (findCause(status, NotSslRecordException.class) != null) {
      return "the member does not use TLS: use http:// in the endpoint";
    }
    Throwable untrusted = findCause(status, CertificateException.class);
    if (untrusted != null) {
      return "this client does not trust the member's TLS certificate: check the CA file and the "
          + ("host name (" + untrusted.getMessage() + ")");
    }
    Throwable alert = findCause(status, SSLException.class);
    if (alert != null && String.valueOf(alert.getMessage()).contains("fatal alert")) {
      return "the member has refused the TLS connection: check this client's certificate ("
          + (alert.getMessage() + ")");
    }
    return null;
  }

  /** Returns why an attempt at this endpoint has failed. */
  static String explain(Status status, Endpoint endpoint) {
    String tls = explainTls(status);
    if (tls != null) {
      return tls;
    }
    if (isUnknownHost(status)) {
      return "the host name is unknown";
    }
    String text = textOf(status).lines().findFirst().orElse("");
    if (findCause(status, LinkageError.class) != null) {
      return explainOwnFailure(findCause(status, LinkageError.class));
    }
    if (status.getCause() != null) {
      text = String.valueOf(status.getCause().getMessage());
    }
    // A member that expects TLS, or another certificate, may just close the connection.
    if (text.matches("(?si).*(closed|reset|broken pipe|SETTINGS).*") && !isFromMember(status)) {
      return text
          + (endpoint.usesTls()
              ? " (the member may not use TLS, or may refuse this client's certificate)"
              : " (if the member uses TLS, use https:// and set the certificate files)");
    }
    return text;
  }

  private static Throwable findCause(Status status, Class<?> type) {
    Throwable cause = status.getCause();
    while (cause != null && !type.isInstance(cause)) {
      cause = cause.getCause();
    }
    return cause;
  }
}
