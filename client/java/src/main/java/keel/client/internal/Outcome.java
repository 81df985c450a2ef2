package keel.client.internal;

import io.grpc.Status;
import java.util.List;

/** The meaning of a failed attempt for its request. See docs/reference/api.md. */
enum Outcome {
  /** The cluster has refused the request, and would do so again. */
  REFUSED,
  /** A member has refused the request, perhaps before it looked for earlier attempts. */
  REFUSED_AT_ENTRY,
  /** The request was not executed, but another attempt may succeed. */
  NOT_DONE,
  /** The request has not reached a member of the cluster. */
  UNSENT,
  /** The request may have been executed. */
  UNKNOWN,
  /** The write was not executed. The session accepts it when all earlier ones have ended. */
  SESSION_FULL,
  /** The session has ended, or a clone of this process uses it. This attempt was not executed. */
  SESSION_GONE,
  /** The request was executed, but the cluster has not kept its reply. */
  REPLY_LOST;

  static final String LEARNER = "etcdserver: rpc not supported for learner";
  static final String OTHER_CLUSTER = "etcdserver: this member belongs to another cluster";

  private static final List<String> NOT_DONE_ERRORS =
      List.of(
          "etcdserver: no leader",
          "etcdserver: leader changed",
          "etcdserver: not leader",
          "etcdserver: too many requests",
          "etcdserver: this member is new or has crashed",
          "etcdserver: this restored cluster takes no writes until a second member",
          LEARNER);

  static Outcome of(Status status, boolean wasSent) {
    String text = Errors.textOf(status);
    // gRPC reports the 404 of a web server or a proxy as UNIMPLEMENTED.
    if (!wasSent || text.startsWith("HTTP status code 404")) {
      return UNSENT;
    }
    if (text.equals(OTHER_CLUSTER)) {
      return UNSENT;
    }
    if (isNotDone(text)) {
      return NOT_DONE;
    }
    if (text.startsWith("etcdserver: too many unacknowledged answers in the session")) {
      return SESSION_FULL;
    }
    if (text.startsWith("etcdserver: session not found")
        || text.startsWith("etcdserver: another call has used this sequence number")
        || text.startsWith("etcdserver: the answer was acknowledged and is gone")) {
      return SESSION_GONE;
    }
    if (text.startsWith("etcdserver: carried out before")) {
      return REPLY_LOST;
    }
    return switch (status.getCode()) {
      case UNAVAILABLE, DEADLINE_EXCEEDED, CANCELLED, UNKNOWN, INTERNAL -> UNKNOWN;
      case UNIMPLEMENTED, RESOURCE_EXHAUSTED, PERMISSION_DENIED, UNAUTHENTICATED ->
          REFUSED_AT_ENTRY;
      default -> REFUSED;
    };
  }

  static boolean isNotDone(String error) {
    return NOT_DONE_ERRORS.stream().anyMatch(error::startsWith);
  }

  boolean isRefusal() {
    return this == REFUSED || this == REFUSED_AT_ENTRY;
  }
}
