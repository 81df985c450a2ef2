package keel.client.internal;

import io.grpc.Metadata;
import java.util.ArrayList;
import java.util.List;
import java.util.function.Consumer;
import keel.client.errors.KeelException;
import keel.client.internal.api.ErrorDetails.Retry;
import keel.client.internal.etcdserverpb.AuthenticateRequest;
import keel.client.internal.etcdserverpb.AuthenticateResponse;

/** Holds the token of the client's user, and gets a new one when a member refuses it. */
final class Login {
  private static final Metadata.Key<String> TOKEN =
      Metadata.Key.of("token", Metadata.ASCII_STRING_MARSHALLER);

  private final Dispatcher dispatcher;
  private final Settings settings;
  private List<Consumer<KeelException>> waiting = new ArrayList<>();
  private String token = "";
  private boolean isValid;
  private int generation;

  Login(Dispatcher dispatcher, Settings settings) {
    this.dispatcher = dispatcher;
    this.settings = settings;
  }

  boolean hasUser() {
    return !settings.user().isEmpty();
  }

  boolean isNeeded() {
    return !isValid && hasUser();
  }

  /** Counts the logins, so that the late refusal of an old token does not discard the new one. */
  int generation() {
    return generation;
  }

  Metadata newMetadata() {
    Metadata metadata = Rpc.newMetadata();
    if (!token.isEmpty()) {
      metadata.put(TOKEN, token);
    }
    return metadata;
  }

  /** Returns whether a new login can cure the error. If so, the refused token is given up. */
  boolean noteRefusal(Failure failure, int refusedGeneration) {
    if (!hasUser() || failure.retry() != Retry.AFTER_LOGIN) {
      return false;
    }
    isValid &= refusedGeneration != generation;
    return true;
  }

  /** Logs in again in the background. If that fails, only the next call tries again. */
  void renewIfRefused(Failure failure, int refusedGeneration) {
    if (isValid && noteRefusal(failure, refusedGeneration) && !isValid) {
      await(error -> {});
    }
  }

  /** Logs in, and passes the error, or null if the caller should check {@link #isNeeded} again. */
  void await(Consumer<KeelException> then) {
    waiting.add(then);
    if (waiting.size() == 1) {
      var message =
          AuthenticateRequest.newBuilder()
              .setName(settings.user())
              .setPassword(settings.password());
      dispatcher.submitOwn(
          new Request(Rpc.AUTHENTICATE, Request.Kind.LOGIN, message.build()),
          AuthenticateResponse.parser(),
          this::onReply);
    }
  }

  private void onReply(AuthenticateResponse reply, KeelException error) {
    if (error == null || error.reason().equals("AuthNotEnabled")) {
      token = error == null ? reply.getToken() : "";
      isValid = true;
      generation++;
      if (dispatcher.members.leaderId == 0) {
        dispatcher.discovery.refreshSoon();
      }
    }
    List<Consumer<KeelException>> waiters = waiting;
    waiting = new ArrayList<>();
    // The waiting calls have their own timeouts, which may be longer than that of the login.
    KeelException failure = isValid || Dispatcher.isTimeout(error) ? null : error;
    waiters.forEach(waiter -> waiter.accept(failure));
  }
}
