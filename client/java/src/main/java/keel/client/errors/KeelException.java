package keel.client.errors;

import java.nio.charset.StandardCharsets;
import java.util.Optional;

/**
 * The error of a call. The nested classes are its kinds; an error of no such kind has this class
 * itself. The message is only for people, so decide by the class and by {@link #reason}.
 *
 * <p>The client has already retried whatever a retry can cure. A write that fails has had no
 * effect, unless the error is {@link OutcomeUnknown}.
 */
public class KeelException extends RuntimeException {
  private static final long serialVersionUID = 1;

  private String reason = "";
  private byte[] key = {};
  private String index = "";

  /** Creates an error. */
  public KeelException(String message) {
    super(message);
  }

  /** Creates an error with a cause. If that is of this class too, its details are kept. */
  public KeelException(String message, Throwable cause) {
    super(message, cause);
    if (cause instanceof KeelException refusal) {
      initDetails(refusal.reason, refusal.key, refusal.index);
    }
  }

  /** Sets the details of a refusal. Call it before the error is thrown. */
  public final void initDetails(String reason, byte[] key, String index) {
    this.reason = reason;
    this.key = key.clone();
    this.index = index;
  }

  /** Returns the cluster's name for the exact error, such as "NotUnique", or an empty string. */
  public String reason() {
    return reason;
  }

  /** Returns the key, row or table that a refusal is about; at most its first 256 bytes. */
  public Optional<String> key() {
    return keyBytes().map(bytes -> new String(bytes, StandardCharsets.UTF_8));
  }

  /** Like {@link #key}, for a key that is not text. */
  public Optional<byte[]> keyBytes() {
    return key.length == 0 ? Optional.empty() : Optional.of(key.clone());
  }

  /** Returns the fields of the unique index that a write has violated, separated by commas. */
  public Optional<String> index() {
    return index.isEmpty() ? Optional.empty() : Optional.of(index);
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

    /** Creates the error with a cause. */
    public Denied(String message, Throwable cause) {
      super(message, cause);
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

  /** The store has reached its quota, or a disk is nearly full. Nothing was written. */
  public static final class NoSpace extends KeelException {
    private static final long serialVersionUID = 1;

    /** Creates the error. */
    public NoSpace(String message) {
      super(message);
    }
  }

  /** An operator has made the cluster read-only, or it is a standby. Nothing was written. */
  public static final class ReadOnly extends KeelException {
    private static final long serialVersionUID = 1;

    /** Creates the error. */
    public ReadOnly(String message) {
      super(message);
    }
  }

  /** Another cluster has taken over, and no endpoint leads to it. Nothing was written. */
  public static final class Fenced extends KeelException {
    private static final long serialVersionUID = 1;

    /** Creates the error. */
    public Fenced(String message) {
      super(message);
    }
  }

  /** The server is not Keel or is too old for the call, or a proxy does not forward it. */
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
