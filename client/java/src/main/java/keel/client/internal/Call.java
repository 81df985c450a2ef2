package keel.client.internal;

import io.grpc.Metadata;
import io.grpc.Status;
import java.util.ArrayList;
import java.util.List;
import java.util.concurrent.CompletableFuture;
import keel.client.errors.KeelException;

/**
 * One request with all its attempts. It picks a member, adds another one if the reply is late,
 * interprets the errors, and retries until its timeout.
 */
final class Call implements Dispatcher.Task {
  // An attempt waits this long for a connection. Once it is sent it has no time limit of its own,
  // because a slow request would be just as slow at the next member.
  private static final long CONNECT_TIMEOUT_US = 2_000_000;
  // After so many internal errors, or refusals of a fresh token, no further attempt will succeed.
  private static final int STUBBORN_FAILURES_MAX = 3;
  private static final Metadata.Key<String> TRACEPARENT =
      Metadata.Key.of("traceparent", Metadata.ASCII_STRING_MARSHALLER);

  final Request request;
  final CompletableFuture<byte[]> reply = new CompletableFuture<>();

  private final Dispatcher dispatcher;
  private final String traceparent;
  private final Dispatcher.Patience patience;
  private final long startedUs = Time.nowUs();
  private final List<Attempt> running = new ArrayList<>(2);
  private Session.Ticket ticket;
  private boolean hasEnded;
  private boolean mayBeExecuted;
  private boolean isHedged;
  // This error waits for the other attempts, which may still execute the write or bring its reply.
  private Exchange deferred;
  private Member failedAt;
  private int internalErrors;
  private int tokenRefusals;
  private int immediateRetries;
  private int pauses;
  private int moves;

  private final class Attempt {
    final Exchange exchange;
    final int login = dispatcher.login.generation();
    // Its member is silent, and another attempt has taken over.
    boolean isReplaced;

    Attempt(Member member, long clusterId) {
      exchange =
          new Exchange(
              member,
              ended ->
                  dispatcher.discovery.checkCluster(ended, clusterId, () -> onAttemptEnd(this)));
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
      if (!exchange.wasSent() && nowUs >= exchange.startedUs + CONNECT_TIMEOUT_US) {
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
    if (dispatcher.login.isNeeded() && request.kind() != Request.Kind.LOGIN) {
      dispatcher.login.await(this::onLogin);
      return;
    }
    send(dispatcher.members.pick(request.kind().prefersLeader(), failedAt));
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
        request.kind() == Request.Kind.LOGIN ? new Metadata() : dispatcher.login.newMetadata();
    long clusterId = dispatcher.discovery.addClusterId(member, metadata);
    if (ticket != null) {
      ticket.addTo(metadata);
    }
    if (traceparent != null) {
      metadata.put(TRACEPARENT, traceparent);
    }
    var attempt = new Attempt(member, clusterId);
    running.add(attempt);
    // The dispatcher's tick ends the attempt, which is cheaper than a timer for each one.
    attempt.exchange.start(request.rpc(), request.bytesAt(Time.nowUs() - startedUs), metadata, 0);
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
    if (!running.remove(attempt)) {
      return; // The call has ended during the check of the cluster.
    }
    Exchange exchange = attempt.exchange;
    if (exchange.status.isOk()) {
      onSuccess(exchange);
      return;
    }
    Outcome outcome = exchange.outcome();
    mayBeExecuted |= outcome == Outcome.UNKNOWN || outcome == Outcome.REPLY_LOST;
    failedAt = exchange.member;
    if (!outcome.isRefusal() && !exchange.member.refusesTls()) {
      dispatcher.outage.noteFailure(exchange.startedUs);
    }
    dispatcher.noteFailure(exchange.member, exchange.status);
    if (deferred != null) {
      if (running.isEmpty()) {
        Exchange earlier = deferred;
        deferred = null;
        onFailure(earlier);
      }
    } else if (!attempt.isReplaced) {
      onActiveAttemptFailed(attempt, outcome);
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

  private void onActiveAttemptFailed(Attempt attempt, Outcome outcome) {
    Exchange exchange = attempt.exchange;
    boolean hasActiveAttempt = running.stream().anyMatch(other -> !other.isReplaced);
    if (request.kind() != Request.Kind.LOGIN
        && outcome.isRefusal()
        && dispatcher.login.noteRefusal(Errors.textOf(exchange.status), attempt.login)) {
      if (hasActiveAttempt) {
        return;
      }
      if (++tokenRefusals > STUBBORN_FAILURES_MAX) {
        fail(
            new KeelException.Denied("a new login was refused: " + Errors.textOf(exchange.status)));
      } else {
        tryNext();
      }
      return;
    }
    boolean lacksReply =
        outcome == Outcome.REPLY_LOST
            || outcome == Outcome.SESSION_GONE
            || outcome == Outcome.REFUSED_AT_ENTRY;
    if (lacksReply && ticket != null && !running.isEmpty()) {
      deferred = exchange;
    } else if (lacksReply || outcome == Outcome.REFUSED || !hasActiveAttempt) {
      onFailure(exchange);
    }
  }

  private void onFailure(Exchange exchange) {
    Status status = exchange.status;
    switch (exchange.outcome()) {
      case REFUSED -> finish(null, Errors.toException(status, request.rpc(), exchange.member));
      case REFUSED_AT_ENTRY, REPLY_LOST ->
          fail(Errors.toException(status, request.rpc(), exchange.member));
      case UNSENT -> retry(true);
      case NOT_DONE -> {
        patience.noteRefusal(status);
        retry(false);
      }
      case SESSION_FULL -> onSessionFull();
      case SESSION_GONE -> onSessionGone(status);
      case UNKNOWN -> onUnknown(exchange);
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

  private void onSessionGone(Status status) {
    if (ticket != null) {
      dispatcher.session.onGone(ticket);
    }
    // If an earlier attempt has executed the write, its reply was lost with the session.
    if (ticket == null || (mayBeExecuted && request.kind() != Request.Kind.REPEATABLE_WRITE)) {
      fail(new KeelException(Errors.textOf(status)));
    } else {
      dispatcher.session.release(this, ticket);
      ticket = null;
      dispatcher.session.admit(this);
    }
  }

  private void onUnknown(Exchange exchange) {
    Status.Code code = exchange.status.getCode();
    // gRPC uses these codes for broken connections too, but then the status has a cause.
    boolean isInternal =
        (code == Status.Code.UNKNOWN || code == Status.Code.INTERNAL)
            && exchange.status.getCause() == null;
    if (!isInternal || ++internalErrors < STUBBORN_FAILURES_MAX) {
      retry(true);
    } else {
      Member member = exchange.member;
      fail(new KeelException(member + ": " + Errors.explain(exchange.status, member.endpoint)));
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
