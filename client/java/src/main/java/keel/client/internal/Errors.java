package keel.client.internal;

import io.grpc.Status;
import io.grpc.netty.shaded.io.netty.handler.ssl.NotSslRecordException;
import io.grpc.netty.shaded.io.netty.handler.ssl.SslClosedEngineException;
import io.grpc.netty.shaded.io.netty.handler.ssl.SslHandshakeTimeoutException;
import java.net.ConnectException;
import java.net.NoRouteToHostException;
import java.net.UnknownHostException;
import java.security.cert.CertificateException;
import javax.net.ssl.SSLException;
import keel.client.errors.KeelException;
import keel.client.internal.api.ErrorDetails;

/** Turns failed attempts into the exceptions of the API, and into words. */
public final class Errors {
  private Errors() {}

  /** Returns whether a member has refused the login without checking the password. */
  public static boolean isUncheckedLogin(KeelException error) {
    return error.reason().equals("TooManyLogins");
  }

  /** Tells a missing permission from a failed login, which has the same class. */
  public static boolean isMissingPermission(KeelException error) {
    return error instanceof KeelException.Denied && error.reason().equals("PermissionDenied");
  }

  static boolean isUnknownHost(Status status) {
    return findCause(status, UnknownHostException.class) != null;
  }

  static KeelException closed() {
    return new KeelException.Closed("the client is closed");
  }

  /** Returns the exception for the failure with which a request ends at this member. */
  static KeelException toException(Failure failure, Member member) {
    if (failure.isFromMember()) {
      return toException(failure.details(), failure.text());
    }
    String text = member + ": " + explain(failure, member);
    return switch (failure.status().getCode()) {
      case PERMISSION_DENIED, UNAUTHENTICATED -> new KeelException.Denied(text);
      case UNIMPLEMENTED ->
          new KeelException.Unsupported(
              "the server is not Keel: if it is etcd, use etcd's own client; if it is a proxy, let"
                  + (" it forward the services keel.api.* (" + text + ")"));
      default -> new KeelException.Unavailable(text);
    };
  }

  static KeelException toException(ErrorDetails details, String text) {
    KeelException error =
        switch (details.getKind()) {
          case UNAVAILABLE -> new KeelException.Unavailable(text);
          case INVALID_ARGUMENT -> new KeelException.InvalidArgument(text);
          case PERMISSION_DENIED -> new KeelException.Denied(text);
          case NOT_FOUND -> new KeelException.NotFound(text);
          case ALREADY_EXISTS -> new KeelException.AlreadyExists(text);
          case NOT_AS_EXPECTED -> new KeelException.NotAsExpected(text);
          case OUT_OF_RANGE -> new KeelException.OutOfRange(text);
          case COMPACTED -> new KeelException.Compacted(text);
          case LEASE_NOT_FOUND -> new KeelException.LeaseNotFound(text);
          case CLAIM_LOST -> new KeelException.ClaimLost(text);
          case CONFLICT -> new KeelException.Conflict(text);
          case NO_SPACE -> new KeelException.NoSpace(text);
          case READ_ONLY -> new KeelException.ReadOnly(text);
          case FENCED -> new KeelException.Fenced(text);
          case UNSUPPORTED -> new KeelException.Unsupported(text);
          // No member sends the library's own kinds. Without a default, a new kind needs a case.
          case OTHER, UNRECOGNIZED, OUTCOME_UNKNOWN, TLS, CLUSTER_CHANGED, CLOSED ->
              new KeelException(text);
        };
    error.initDetails(details.getReason(), details.getKey().toByteArray(), details.getIndex());
    return error;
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
    if (alert != null
        && !(alert instanceof SslHandshakeTimeoutException)
        && !(alert instanceof SslClosedEngineException)) {
      return "the member has refused the TLS connection: check this client's certificate ("
          + (alert.getMessage() + ")");
    }
    return null;
  }

  /** Returns why an attempt at this member has failed. */
  static String explain(Failure failure, Member member) {
    Status status = failure.status();
    String tls = explainTls(status);
    if (tls != null) {
      return tls;
    }
    if (isUnknownHost(status)) {
      return "the host name is unknown";
    }
    String text = failure.text().lines().findFirst().orElse("");
    if (findCause(status, LinkageError.class) != null) {
      return explainOwnFailure(findCause(status, LinkageError.class));
    }
    if (status.getCause() != null) {
      text = String.valueOf(status.getCause().getMessage());
    }
    // A member that expects TLS, or another certificate, may just close the connection.
    if (!member.hasAnswered
        && status.getCode() != Status.Code.DEADLINE_EXCEEDED
        && !failure.isStubborn()
        && findCause(status, ConnectException.class) == null
        && findCause(status, NoRouteToHostException.class) == null) {
      return text
          + (member.endpoint.usesTls()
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
