package keel.client.errors;

import java.util.Optional;

/**
 * The error of a call. The nested classes are its kinds; a refusal of no such kind, such as a full
 * disk, has this class itself.
 *
 * <p>The client has already retried whatever a retry can cure. A write that fails has had no
 * effect, unless the error is {@link OutcomeUnknown}.
 */
public class KeelException extends RuntimeException {
  private static final long serialVersionUID = 1;

  /** Creates an error. */
  public KeelException(String message) {
    super(message);
  }

  /** Creates an error with a cause. */
  public KeelException(String message, Throwable cause) {
    super(message, cause);
  }

  /** Returns the key that has caused a refusal, if the message ends with one. */
  public Optional<String> key() {
    String marker = ": key \"";
    String message = String.valueOf(getMessage());
    int start = message.lastIndexOf(marker) + marker.length();
    return start >= marker.length() && start < message.length() && message.endsWith("\"")
        ? Optional.of(message.substring(start, message.length() - 1))
        : Optional.empty();
  }

  /** No member has answered in time, or the client is overloaded. Nothing was written. */
  public static final class Unavailable extends KeelException {
    private static final long serialVersionUID = 1;

    /** Creates the error. */
    public Unavailable(String message) {
      super(message);
    }
  }

  /** The write may or may not have taken effect. Read the key before you write it again. */
  public static final class OutcomeUnknown extends KeelException {
    private static final long serialVersionUID = 1;

    /** Creates the error with a cause. */
    public OutcomeUnknown(String message, Throwable cause) {
      super(message, cause);
    }
  }

  /** The request is invalid or too large, or a stored value does not have the wanted type. */
  public static final class InvalidArgument extends KeelException {
    private static final long serialVersionUID = 1;

    /** Creates the error. */
    public InvalidArgument(String message) {
      super(message);
    }

    /** Creates the error with a cause. */
    public InvalidArgument(String message, Throwable cause) {
      super(message, cause);
    }
  }

  /** The login has failed, or the user lacks a permission. */
  public static final class Denied extends KeelException {
    private static final long serialVersionUID = 1;

    /** Creates the error. */
    public Denied(String message) {
      super(message);
    }
  }

  /**
   * A TLS file is invalid, or the client and the members do not accept each other's certificates.
   */
  public static final class Tls extends KeelException {
    private static final long serialVersionUID = 1;

    /** Creates the error. */
    public Tls(String message) {
      super(message);
    }

    /** Creates the error with a cause. */
    public Tls(String message, Throwable cause) {
      super(message, cause);
    }
  }

  /** The revision is no longer stored. Read the keys again, and go on from there. */
  public static final class Compacted extends KeelException {
    private static final long serialVersionUID = 1;

    /** Creates the error. */
    public Compacted(String message) {
      super(message);
    }
  }

  /**
   * Another cluster has answered, as after a restore. That ends a watch, and a lease with its lock
   * or leadership. Read the keys and watch again, or take a new lease. Other calls go on with the
   * new cluster.
   */
  public static final class ClusterChanged extends KeelException {
    private static final long serialVersionUID = 1;

    /** Creates the error. */
    public ClusterChanged(String message) {
      super(message);
    }
  }

  /** A counter would leave its bounds. Nothing was written. */
  public static final class OutOfRange extends KeelException {
    private static final long serialVersionUID = 1;

    /** Creates the error. */
    public OutOfRange(String message) {
      super(message);
    }
  }

  /** A key that should be created exists, or a value of a unique index. Nothing was written. */
  public static final class AlreadyExists extends KeelException {
    private static final long serialVersionUID = 1;

    /** Creates the error. */
    public AlreadyExists(String message) {
      super(message);
    }
  }

  /** The table, the queue or the row is missing. Nothing was written. */
  public static final class NotFound extends KeelException {
    private static final long serialVersionUID = 1;

    /** Creates the error. */
    public NotFound(String message) {
      super(message);
    }
  }

  /** A field of a row does not have the value that an update expects. Nothing was written. */
  public static final class NotAsExpected extends KeelException {
    private static final long serialVersionUID = 1;

    /** Creates the error. */
    public NotAsExpected(String message) {
      super(message);
    }
  }

  /** The claim of a task has ended, so another worker may have it. Nothing was written. */
  public static final class ClaimLost extends KeelException {
    private static final long serialVersionUID = 1;

    /** Creates the error. */
    public ClaimLost(String message) {
      super(message);
    }
  }

  /** A lease has expired or was revoked, and with it its lock or leadership. */
  public static final class LeaseNotFound extends KeelException {
    private static final long serialVersionUID = 1;

    /** Creates the error. */
    public LeaseNotFound(String message) {
      super(message);
    }
  }

  /** The server is not Keel, or a proxy does not forward the call. */
  public static final class Unsupported extends KeelException {
    private static final long serialVersionUID = 1;

    /** Creates the error. */
    public Unsupported(String message) {
      super(message);
    }
  }

  /**
   * Other clients have changed the keys of a transaction until its timeout. Nothing was written.
   */
  public static final class Conflict extends KeelException {
    private static final long serialVersionUID = 1;

    /** Creates the error. */
    public Conflict(String message) {
      super(message);
    }
  }

  /** The client or the watch is closed. */
  public static final class Closed extends KeelException {
    private static final long serialVersionUID = 1;

    /** Creates the error. */
    public Closed(String message) {
      super(message);
    }
  }

  /**
   * The waiting thread was interrupted, and its interrupt flag is set again. Nothing was written.
   */
  public static final class Interrupted extends KeelException {
    private static final long serialVersionUID = 1;

    /** Creates the error. */
    public Interrupted(String message) {
      super(message);
    }
  }
}
