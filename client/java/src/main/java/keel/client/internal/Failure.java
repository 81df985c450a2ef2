package keel.client.internal;

import com.google.protobuf.InvalidProtocolBufferException;
import io.grpc.Metadata;
import io.grpc.Status;
import java.util.Objects;
import keel.client.internal.api.ErrorDetails;
import keel.client.internal.api.ErrorDetails.Effect;
import keel.client.internal.api.ErrorDetails.Retry;
import keel.client.internal.api.ErrorTrailer;

/**
 * A failed attempt, and its meaning for the request. See api/keel/errors.proto.
 *
 * @param details null unless a member has sent the failure, rather than the transport or a proxy
 * @param wasSent false only if the request certainly cannot be executed
 */
record Failure(Status status, ErrorDetails details, boolean wasSent) {
  /** A request gives up after so many stubborn failures in a row. */
  static final int STUBBORN_MAX = 3;

  // The outcome is unknown, because that cluster may be a restored one that the client will follow.
  static final Failure FOREIGN_ANSWER =
      new Failure(
          Status.UNAVAILABLE.withDescription("another cluster may have answered at this address"),
          null,
          true);

  private static final Metadata.Key<byte[]> TRAILER =
      Metadata.Key.of("grpc-status-details-bin", Metadata.BINARY_BYTE_MARSHALLER);

  static Failure of(Status status, Metadata trailers, boolean wasSent) {
    return new Failure(status, parseDetails(trailers.get(TRAILER)), wasSent);
  }

  /** Returns the failure that a single call would have had instead of this google.rpc.Status. */
  static Failure ofMerged(byte[] encoded) {
    try {
      ErrorTrailer error = ErrorTrailer.parseFrom(encoded);
      if (error.getCode() != Status.Code.OK.value()) {
        Status status = Status.fromCodeValue(error.getCode()).withDescription(error.getMessage());
        return new Failure(status, parseDetails(encoded), true);
      }
    } catch (InvalidProtocolBufferException e) {
      // A member sends no such error.
    }
    return new Failure(
        Status.INTERNAL.withDescription("the server's reply is invalid"), null, true);
  }

  private static ErrorDetails parseDetails(byte[] trailer) {
    if (trailer == null) {
      return null;
    }
    try {
      for (ErrorTrailer.Detail detail : ErrorTrailer.parseFrom(trailer).getDetailsList()) {
        if (detail.getTypeUrl().endsWith("/keel.api.ErrorDetails")) {
          return ErrorDetails.parseFrom(detail.getValue());
        }
      }
    } catch (InvalidProtocolBufferException e) {
      // A member sends no such trailer.
    }
    return null;
  }

  boolean isFromMember() {
    return details != null;
  }

  Retry retry() {
    if (details == null) {
      return Retry.AT_OTHER_MEMBER;
    }
    return details.getRetry() == Retry.UNRECOGNIZED ? Retry.NEVER : details.getRetry();
  }

  /** Returns whether a member has refused the request, and every other one would do the same. */
  boolean isRefusal() {
    return retry() == Retry.NEVER || retry() == Retry.AFTER_LOGIN;
  }

  /** Returns whether the cluster has recorded this refusal as the result of all attempts. */
  boolean isVerdict() {
    return retry() == Retry.NEVER && details.getEffect() == Effect.NONE;
  }

  boolean mayBeExecuted() {
    return details == null
        ? wasSent
        : details.getEffect() != Effect.NOT_BY_THIS_ATTEMPT && details.getEffect() != Effect.NONE;
  }

  /** Returns whether time is unlikely to cure this failure, although it allows a retry. */
  boolean isStubborn() {
    return switch (status.getCode()) {
      case UNAVAILABLE, DEADLINE_EXCEEDED, CANCELLED -> false;
      // gRPC uses these codes for broken connections too, but then the status has a cause.
      case UNKNOWN, INTERNAL -> wasSent && status.getCause() == null;
      default -> wasSent && details == null;
    };
  }

  /**
   * Adds this failure to a count of stubborn ones. A member's other answers restart the count, so
   * that a web server at a stale address cannot end a request during an election.
   */
  int countStubborn(int earlier) {
    return isStubborn() ? earlier + 1 : isFromMember() ? 0 : earlier;
  }

  /** Returns the words for people. */
  String text() {
    String message = Objects.requireNonNullElse(status.getDescription(), status.getCode().name());
    return details == null || details.getExplanation().isEmpty()
        ? message
        : message + ": " + details.getExplanation();
  }
}
