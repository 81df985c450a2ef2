package keel.client.internal;

import io.grpc.Metadata;
import java.util.ArrayList;
import java.util.List;
import java.util.concurrent.CompletableFuture;
import keel.client.errors.KeelException;
import keel.client.internal.api.ErrorDetails.Retry;

/**
 * One request with all its attempts. It picks a member, adds another one if the reply is late,
 * interprets the errors, and retries until its timeout.
 */
final class Call implements Dispatcher.Task {
  // An attempt waits this long for a connection. Once it is sent it has no time limit of its own,
  // because a slow request would be just as slow at the next member.
  private static final long CONNECT_TIMEOUT_US = 2_000_000;
  private static final Metadata.Key<String> TRACEPARENT =
      Metadata.Key.of("traceparent", Metadata.ASCII_STRING_MARSHALLER);

  final Request request;
  final CompletableFuture<byte[]> reply = new CompletableFuture<>();
  final Dispatcher.Patience patience;

  private final Dispatcher dispatcher;
  private final String traceparent;
  private final long startedUs = Time.nowUs();
  private final List<Attempt> running = new ArrayList<>(2);
  private Session.Ticket ticket;
  private boolean hasEnded;
  private boolean mayBeExecuted;
  private boolean isHedged;
  // This error waits for the other attempts, which may still execute the write or bring its reply.
  private Exchange deferred;
  private Member failedAt;
  private int stubbornFailures;
  private int tokenRefusals;
  private int immediateRetries;
  private int pauses;
  private int moves;

  private final class Attempt {
    final Exchange exchange;
    final int login = dispatcher.login.generation();
    // The cluster that must answer, or 0 for any.
    final long clusterId;
    // Its member is silent, and another attempt has taken over.
    boolean isReplaced;

    Attempt(Member member, long clusterId) {
      this.exchange = new Exchange(member, ended -> onAttemptEnd(this));
      this.clusterId = clusterId;
    }
  }

  /** Any thread may construct a call. */
  Call(Dispatcher dispatcher, Request request, long timeoutUs, String traceparent) {
    this.traceparent = traceparent;
    this.dispatcher = dispatcher;
    this.request = request;
    this.patience = dispatcher.new Patience(timeoutUs);
  }

  void start() {
    if (request.kind().writes()) {
      dispatcher.session.admit(this);
    } else {
      tryNext();
    }
  }

  void startInSession(Session.Ticket assigned) {
    ticket = assigned;
    tryNext();
  }

  @Override
  public void check(long nowUs) {
    KeelException overdue = patience.check(nowUs);
    if (overdue != null) {
      fail(overdue);
      return;
    }
    long delayUs = dispatcher.hedging.delayUs(request.kind());
    boolean isLate = false;
    for (Attempt attempt : running) {
      Exchange exchange = attempt.exchange;
      if (!exchange.hasConnection() && nowUs >= exchange.startedUs + CONNECT_TIMEOUT_US) {
        exchange.expire();
        return;
      }
      if (!attempt.isReplaced
          && (nowUs >= exchange.startedUs + delayUs || exchange.member.isSilent)) {
        isLate = true;
        dispatcher.silence.noteLateCall(exchange.member, exchange.startedUs);
      }
    }
    if (isLate && deferred == null) {
      sendToAnotherMember();
    }
  }

  /** Ends the call at the caller's request, unless it is a claim that may have got a task. */
  void abort(KeelException error) {
    boolean isSent = mayBeExecuted || running.stream().anyMatch(each -> each.exchange.wasSent());
    if (request.kind() != Request.Kind.CLAIM || !isSent) {
      fail(error);
    }
  }

  /** Ends the call. The error becomes "outcome unknown" if a write may have been executed. */
  @Override
  public void fail(KeelException error) {
    boolean isInDoubt = mayBeExecuted;
    for (Attempt attempt : running) {
      attempt.exchange.cancel();
      isInDoubt |= attempt.exchange.wasSent();
    }
    if (isInDoubt && request.kind().writes()) {
      error =
          new KeelException.OutcomeUnknown(
              "the write may or may not have taken effect: " + error.getMessage(), error);
    }
    finish(null, error);
  }

  private void tryNext() {
    if (hasEnded) {
      return;
    }
    KeelException fenced = dispatcher.members.checkFenced(startedUs);
    if (fenced != null) {
      fail(fenced);
    } else if (dispatcher.login.isNeeded() && request.kind() != Request.Kind.LOGIN) {
      dispatcher.login.await(this::onLogin);
    } else {
      send(dispatcher.members.pick(request.kind().prefersLeader(), failedAt));
    }
  }

  private void onLogin(KeelException error) {
    if (error == null) {
      tryNext();
    } else {
      fail(error);
    }
  }

  private void send(Member member) {
    Metadata metadata =
        request.kind() == Request.Kind.LOGIN ? Rpc.newMetadata() : dispatcher.login.newMetadata();
    long clusterId = dispatcher.discovery.addClusterId(member, metadata);
    if (ticket != null) {
      ticket.addTo(metadata);
    }
    if (traceparent != null) {
      metadata.put(TRACEPARENT, traceparent);
    }
    var attempt = new Attempt(member, clusterId);
    running.add(attempt);
    byte[] bytes = request.bytesAt(Time.nowUs() - startedUs);
    Merger merger = dispatcher.mergesCalls && request.isMergeable() ? member.merger : null;
    // The dispatcher's tick ends the attempt, which is cheaper than a timer for each one.
    attempt.exchange.start(request.rpc(), bytes, metadata, merger);
  }

  // The earlier attempts go on, because their member may answer first, or have the only full reply.
  private void sendToAnotherMember() {
    Attempt stuck =
        running.stream()
            .filter(attempt -> attempt.exchange.member.isSilent && !attempt.isReplaced)
            .findFirst()
            .orElse(null);
    if (stuck == null ? !mayHedge() : stuck.exchange.ageUs() < Hedging.stayUs(moves)) {
      return;
    }
    Member member =
        dispatcher.members.pickUsable(
            request.kind().prefersLeader(),
            other -> running.stream().anyMatch(attempt -> attempt.exchange.member == other));
    if (member == null) {
      return;
    }
    if (stuck != null) {
      stuck.isReplaced = true;
      moves++;
      send(member);
    } else if (dispatcher.hedging.trySpend()) {
      isHedged = true;
      send(member);
    }
  }

  private boolean mayHedge() {
    return !isHedged
        && request.kind().isShort()
        && running.stream().allMatch(a -> a.isReplaced || a.exchange.member.uploadBytes == 0);
  }

  private void onAttemptEnd(Attempt attempt) {
    running.remove(attempt);
    Exchange exchange = attempt.exchange;
    if (exchange.failure == null && Discovery.isForeign(exchange.reply, attempt.clusterId)) {
      exchange.fail(Failure.FOREIGN_ANSWER);
    }
    Failure failure = exchange.failure;
    if (failure == null) {
      onSuccess(exchange);
      return;
    }
    mayBeExecuted |= failure.mayBeExecuted();
    failedAt = exchange.member;
    if (!failure.isRefusal() && !exchange.member.refusesTls()) {
      dispatcher.outage.noteFailure(exchange.startedUs);
    }
    dispatcher.noteFailure(exchange.member, failure);
    if (failure.isVerdict()) {
      finish(null, Errors.toException(failure, exchange.member));
    } else if (deferred != null) {
      if (running.isEmpty()) {
        Exchange earlier = deferred;
        deferred = null;
        onFailure(earlier);
      }
    } else if (!attempt.isReplaced) {
      onActiveAttemptFailed(attempt);
    }
  }

  private void onSuccess(Exchange exchange) {
    if (request.kind().isShort()) {
      dispatcher.hedging.onReply(request.kind(), exchange.startedUs, Time.nowUs());
    }
    if (exchange.queuedBytes > 0) {
      dispatcher.hedging.onUpload(exchange.queuedBytes, exchange.ageUs());
    }
    if (request.kind().writes()) {
      dispatcher.discovery.onWriteReply(exchange.reply);
    }
    finish(exchange.reply, null);
  }

  private void onActiveAttemptFailed(Attempt attempt) {
    Exchange exchange = attempt.exchange;
    Failure failure = exchange.failure;
    boolean hasActiveAttempt = running.stream().anyMatch(other -> !other.isReplaced);
    if (request.kind() != Request.Kind.LOGIN
        && dispatcher.login.noteRefusal(failure, attempt.login)) {
      if (hasActiveAttempt) {
        return;
      }
      if (++tokenRefusals > Failure.STUBBORN_MAX) {
        fail(Errors.toException(failure.details(), "a new login was refused: " + failure.text()));
      } else {
        tryNext();
      }
      return;
    }
    boolean lacksReply = failure.isRefusal() || failure.retry() == Retry.IN_NEW_SESSION;
    if (lacksReply && ticket != null && !running.isEmpty()) {
      deferred = exchange;
    } else if (lacksReply || !hasActiveAttempt) {
      onFailure(exchange);
    }
  }

  private void onFailure(Exchange exchange) {
    Failure failure = exchange.failure;
    patience.noteFailure(failure);
    if (request.kind() == Request.Kind.OPEN) {
      dispatcher.session.noteFailureToOpen(failure);
    }
    stubbornFailures = failure.countStubborn(stubbornFailures);
    if (failure.isRefusal() || stubbornFailures >= Failure.STUBBORN_MAX) {
      fail(Errors.toException(failure, exchange.member));
      return;
    }
    switch (failure.retry()) {
      case LATER -> retry(false);
      case AFTER_EARLIER_WRITES -> onSessionFull();
      case IN_NEW_SESSION -> onSessionGone(exchange);
      default -> retry(true);
    }
  }

  // A full session accepts only its oldest write, so the pauses of a backoff would add up.
  private void onSessionFull() {
    if (ticket == null) {
      retry(false);
    } else {
      failedAt = null;
      dispatcher.session.awaitOldest(ticket, this::tryNext);
    }
  }

  private void onSessionGone(Exchange exchange) {
    if (ticket != null) {
      dispatcher.session.onGone(ticket);
    }
    // If an earlier attempt has executed the write, its reply was lost with the session.
    if (ticket == null || (mayBeExecuted && request.kind() != Request.Kind.REPEATABLE_WRITE)) {
      fail(Errors.toException(exchange.failure, exchange.member));
    } else {
      dispatcher.session.release(this, ticket);
      ticket = null;
      dispatcher.session.admit(this);
    }
  }

  /** Tries each other member at once if that is allowed, and then pauses. */
  private void retry(boolean atOnce) {
    tokenRefusals = 0;
    if (atOnce && ++immediateRetries < dispatcher.members.countCandidates()) {
      tryNext();
    } else {
      immediateRetries = 0;
      dispatcher.loop.schedule(Time.backoffUs(pauses++), this::tryNext);
    }
  }

  private void finish(byte[] result, KeelException error) {
    if (hasEnded) {
      return;
    }
    hasEnded = true;
    running.forEach(attempt -> attempt.exchange.cancel());
    running.clear();
    dispatcher.onCallEnd(this);
    if (error instanceof KeelException.Unavailable) {
      dispatcher.outage.noteFailure(startedUs);
    } else if (error == null
        || error instanceof KeelException.Denied
        || error instanceof KeelException.Tls
        || error instanceof KeelException.Unsupported) {
      // A refusal must not pass for an outage, or a cache would hide it.
      dispatcher.outage.noteAnswer();
    }
    if (request.kind().writes()) {
      dispatcher.session.release(this, ticket);
    }
    if (error == null) {
      reply.complete(result);
    } else {
      reply.completeExceptionally(error);
    }
  }
}
