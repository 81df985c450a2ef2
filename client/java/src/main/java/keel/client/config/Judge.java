package keel.client.config;

import static java.nio.charset.StandardCharsets.UTF_8;

import java.nio.ByteBuffer;
import java.nio.CharBuffer;
import java.nio.charset.CodingErrorAction;
import java.util.HashMap;
import java.util.Map;
import java.util.Set;
import java.util.concurrent.atomic.AtomicReference;
import java.util.function.Consumer;
import keel.client.internal.live.Worker;
import org.slf4j.Logger;
import org.slf4j.LoggerFactory;

/** Decides whether versions are acceptable, once for each. One thread at a time may use it. */
final class Judge<T> {
  private static final Logger LOG = LoggerFactory.getLogger(Judge.class);
  private static final int REASON_BYTES_MAX = 1_000;

  private final String prefix;
  private final Class<T> type;
  private final Consumer<? super T> check;
  private final boolean allowsEmpty;
  private final Worker worker;
  private final Map<String, Verdict<T>> verdicts = new HashMap<>();

  /** It has either a value or a rejection. */
  record Verdict<T>(T value, Rejection rejection) {}

  Judge(String prefix, ConfigOptions<T> options, Worker worker) {
    this.prefix = prefix;
    this.type = options.type;
    this.check = options.check;
    this.allowsEmpty = options.allowsEmpty;
    this.worker = worker;
  }

  Verdict<T> judge(RawConfig raw) {
    return verdicts.computeIfAbsent(raw.version(), version -> examine(raw));
  }

  /** Forgets all other versions, so that one that comes back is checked again. */
  void retain(Set<String> versions) {
    verdicts.keySet().retainAll(versions);
  }

  /** Forgets that other versions were acceptable, so that a return to one is checked again. */
  void forgetAcceptedExcept(String version) {
    verdicts
        .entrySet()
        .removeIf(entry -> entry.getValue().rejection() == null && !entry.getKey().equals(version));
  }

  /** Returns the message of an error, cut between two characters to the size of a report. */
  static String toReason(Throwable error) {
    String message = error.getMessage();
    boolean isSelfExplaining = error instanceof Exception && message != null && !message.isBlank();
    return truncate(isSelfExplaining ? message : error.toString(), REASON_BYTES_MAX);
  }

  /** Cuts a text between two characters, so that it has at most this size in UTF-8. */
  static String truncate(String text, int sizeBytesMax) {
    var bytes = ByteBuffer.allocate(sizeBytesMax);
    UTF_8
        .newEncoder()
        .onMalformedInput(CodingErrorAction.REPLACE)
        .encode(CharBuffer.wrap(text), bytes, true);
    return new String(bytes.array(), 0, bytes.position(), UTF_8);
  }

  private Verdict<T> examine(RawConfig raw) {
    var value = new AtomicReference<T>();
    Throwable failure =
        worker.callProgram(
            () -> {
              if (raw.entries.isEmpty() && !allowsEmpty) {
                throw new IllegalArgumentException("there are no keys under " + prefix);
              }
              value.set(Binding.bind(prefix, raw, type));
              check.accept(value.get());
            });
    if (failure == null) {
      return new Verdict<>(value.get(), null);
    }
    var rejection = new Rejection(raw.version(), toReason(failure));
    LOG.warn("Rejected version {} of the config {}: {}", raw.version(), prefix, rejection.reason());
    return new Verdict<>(null, rejection);
  }
}
