package keel.client;

import java.util.function.Function;
import keel.client.internal.api.Compare;
import keel.client.internal.api.Compare.CompareTarget;
import keel.client.internal.etcdserverpb.Compare.CompareResult;

/** A condition of a {@link Txn}, such as {@code Condition.version("stock").isEqualTo(3)}. */
public final class Condition {
  private final Function<Values, Compare.Builder> encode;

  private Condition(Function<Values, Compare.Builder> encode) {
    this.encode = encode;
  }

  /** Holds if the key exists. */
  public static Condition exists(CharSequence key) {
    return createRevision(key).isGreaterThan(0);
  }

  /** Holds if the key does not exist. */
  public static Condition missing(CharSequence key) {
    return createRevision(key).isEqualTo(0);
  }

  /** Compares the bytes of the value. No such condition holds for a missing key. */
  public static ValueSubject value(CharSequence key) {
    return new ValueSubject(subjectOf(key, CompareTarget.VALUE));
  }

  /** Compares the number of puts since the key was created, which is 0 for a missing key. */
  public static NumberSubject version(CharSequence key) {
    return new NumberSubject(subjectOf(key, CompareTarget.VERSION));
  }

  /** Compares the revision at which the key was created, which is 0 for a missing key. */
  public static NumberSubject createRevision(CharSequence key) {
    return new NumberSubject(subjectOf(key, CompareTarget.CREATE));
  }

  /** Compares the revision of the key's last change, which is 0 for a missing key. */
  public static NumberSubject modRevision(CharSequence key) {
    return new NumberSubject(subjectOf(key, CompareTarget.MOD));
  }

  Compare encode(Values values) {
    return encode.apply(values).build();
  }

  private static Compare subjectOf(CharSequence key, CompareTarget target) {
    return Compare.newBuilder().setKey(Key.encode(key)).setTarget(target).build();
  }

  /** The value of a key, on the left side of a comparison. */
  public static final class ValueSubject {
    private final Compare subject;

    private ValueSubject(Compare subject) {
      this.subject = subject;
    }

    /** Holds if the stored bytes are those of this value. */
    public Condition isEqualTo(Object value) {
      return compare(CompareResult.EQUAL, value);
    }

    /** Holds if the stored bytes differ from those of this value. */
    public Condition isNotEqualTo(Object value) {
      return compare(CompareResult.NOT_EQUAL, value);
    }

    /** Holds if the stored bytes sort before those of this value, as "10" does before "9". */
    public Condition isLessThan(Object value) {
      return compare(CompareResult.LESS, value);
    }

    /** Holds if the stored bytes sort after those of this value. */
    public Condition isGreaterThan(Object value) {
      return compare(CompareResult.GREATER, value);
    }

    private Condition compare(CompareResult result, Object value) {
      return new Condition(
          values -> subject.toBuilder().setResult(result).setValue(values.encode(value)));
    }
  }

  /** A version or a revision of a key, on the left side of a comparison. */
  public static final class NumberSubject {
    private final Compare subject;

    private NumberSubject(Compare subject) {
      this.subject = subject;
    }

    /** Holds if the key has this number. */
    public Condition isEqualTo(long number) {
      return compare(CompareResult.EQUAL, number);
    }

    /** Holds if the key has another number. */
    public Condition isNotEqualTo(long number) {
      return compare(CompareResult.NOT_EQUAL, number);
    }

    /** Holds if the key has a smaller number. */
    public Condition isLessThan(long number) {
      return compare(CompareResult.LESS, number);
    }

    /** Holds if the key has a greater number. */
    public Condition isGreaterThan(long number) {
      return compare(CompareResult.GREATER, number);
    }

    private Condition compare(CompareResult result, long number) {
      return new Condition(
          values ->
              switch (subject.getTarget()) {
                case VERSION -> subject.toBuilder().setResult(result).setVersion(number);
                case CREATE -> subject.toBuilder().setResult(result).setCreateRevision(number);
                default -> subject.toBuilder().setResult(result).setModRevision(number);
              });
    }
  }
}
