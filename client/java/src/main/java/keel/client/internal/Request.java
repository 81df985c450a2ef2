package keel.client.internal;

import com.google.protobuf.MessageLite;
import keel.client.internal.api.AwaitTaskRequest;

/** An encoded request, with the rules for sending it. */
public record Request(Rpc rpc, Kind kind, byte[] bytes) {
  /** Encodes the message. */
  public Request(Rpc rpc, Kind kind, MessageLite message) {
    this(rpc, kind, message.toByteArray());
  }

  /** Returns the bytes for an attempt at this age. A repeated wait takes the rest of its time. */
  byte[] bytesAt(long ageUs) {
    if (kind != Kind.WAIT) {
      return bytes;
    }
    AwaitTaskRequest wait = Rpc.parse(AwaitTaskRequest.parser(), bytes);
    long restMs = Math.max(0, wait.getWaitMs() - ageUs / 1000);
    return wait.toBuilder().setWaitMs(restMs).build().toByteArray();
  }

  /** Returns whether the request may travel together with others, unless it is large. */
  boolean isMergeable() {
    return switch (rpc) {
      case RANGE, PUT, DELETE, TXN -> kind.isShort();
      default -> false;
    };
  }

  /** Decides where a request goes, and whether it may be repeated and hedged. */
  public enum Kind {
    /** A read of single keys. */
    READ,
    /** A read that may take long, so that a late reply is no reason to hedge it. */
    SCAN,
    /** A login. */
    LOGIN,
    /** The renewal of a lease. It changes no data, so it is repeated like a read. */
    RENEWAL,
    /** Opens a session. A repetition leaves an unused session, which is too much for a hedge. */
    OPEN,
    /** Waits for a task, and changes nothing. Its reply is late on purpose. */
    WAIT,
    /** A write that cannot be cancelled once it is sent, because only its reply has the task. */
    CLAIM,
    /** A write that must take effect only once. */
    WRITE,
    /** A write that also reads ranges, and may take long. */
    LONG_WRITE,
    /** A write whose repetition does no harm, even in a new session. */
    REPEATABLE_WRITE;

    boolean writes() {
      return this == CLAIM || this == WRITE || this == LONG_WRITE || this == REPEATABLE_WRITE;
    }

    boolean prefersLeader() {
      return this != READ && this != SCAN && this != LOGIN;
    }

    boolean isShort() {
      return this != SCAN && this != OPEN && this != WAIT && this != LONG_WRITE;
    }
  }
}
