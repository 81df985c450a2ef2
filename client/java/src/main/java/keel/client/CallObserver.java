package keel.client;

import java.util.concurrent.CompletionStage;

/**
 * Sees each call of a {@linkplain KeelClient#withObserver client}, for tracing and metrics. A call
 * includes all its retries. The Spring Boot starter has an observer for Micrometer.
 */
@FunctionalInterface
public interface CallObserver {
  /**
   * Runs on the caller's thread before a call.
   *
   * @param method the method of the API, such as {@code etcdserverpb.KV/Put}
   * @param end completes when the call has ended, and fails with its error
   * @return the header {@code traceparent} of W3C Trace Context for the server, or null
   */
  String onCall(String method, CompletionStage<Void> end);

  /** Returns an observer that continues the current thread's trace on another thread. */
  default CallObserver forAnotherThread() {
    return this;
  }
}
