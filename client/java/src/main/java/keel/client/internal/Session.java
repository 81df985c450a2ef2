package keel.client.internal;

import io.grpc.Metadata;
import java.nio.ByteBuffer;
import java.security.NoSuchAlgorithmException;
import java.security.SecureRandom;
import java.util.HashMap;
import java.util.Iterator;
import java.util.LinkedHashSet;
import java.util.List;
import java.util.Map;
import java.util.Set;
import keel.client.errors.KeelException;
import keel.client.internal.api.CloseRequest;
import keel.client.internal.api.OpenResponse;

/** Numbers the writes, so that the cluster executes each one once. See docs/reference/api.md. */
final class Session {
  // The cluster keeps 1,024 replies for a session. Further writes wait.
  private static final int WINDOW = 1_000;
  private static final long CLOSE_TIMEOUT_US = 500_000;
  private static final Metadata.Key<String> SESSION = keyOf("keel-session");
  private static final Metadata.Key<String> SEQUENCE = keyOf("keel-sequence");
  private static final Metadata.Key<String> ACKNOWLEDGED = keyOf("keel-acknowledged");
  private static final Metadata.Key<String> NONCE = keyOf("keel-nonce");
  private static final SecureRandom ENTROPY = openEntropy();

  private final Dispatcher dispatcher;
  private final Set<Call> waiting = new LinkedHashSet<>();
  private Window window;
  private boolean isOpening;

  /** The sequence numbers of one session of the cluster. */
  private static final class Window {
    final long id;
    final String idText;
    final boolean[] hasEnded = new boolean[WINDOW];
    final Map<Long, Runnable> onOldest = new HashMap<>();
    long last;
    long acknowledged;

    Window(long id) {
      this.id = id;
      this.idText = Long.toUnsignedString(id);
    }
  }

  /** The number of one write. All its attempts carry it. */
  record Ticket(Window window, long sequence, long nonce) {
    void addTo(Metadata metadata) {
      metadata.put(SESSION, window.idText);
      metadata.put(SEQUENCE, Long.toString(sequence));
      metadata.put(NONCE, Long.toUnsignedString(nonce));
      metadata.put(ACKNOWLEDGED, Long.toString(window.acknowledged));
    }
  }

  Session(Dispatcher dispatcher) {
    this.dispatcher = dispatcher;
  }

  /** Starts the write as soon as it has a number. No write overtakes those that wait. */
  void admit(Call call) {
    waiting.add(call);
    startWaiting();
  }

  /** Notes that a write has ended. The ticket is null if it had none. */
  void release(Call call, Ticket ticket) {
    if (ticket == null) {
      waiting.remove(call);
      return;
    }
    Window own = ticket.window;
    own.hasEnded[(int) (ticket.sequence % WINDOW)] = true;
    while (own.hasEnded[(int) ((own.acknowledged + 1) % WINDOW)]) {
      own.hasEnded[(int) (++own.acknowledged % WINDOW)] = false;
    }
    own.onOldest.remove(ticket.sequence);
    wakeOldest(own);
    startWaiting();
  }

  /** Runs the action when all earlier writes of the ticket's session have ended. */
  void awaitOldest(Ticket ticket, Runnable action) {
    ticket.window.onOldest.put(ticket.sequence, action);
    wakeOldest(ticket.window);
  }

  private void wakeOldest(Window own) {
    Runnable action = own.onOldest.remove(own.acknowledged + 1);
    if (action != null) {
      dispatcher.loop.schedule(0, action);
    }
  }

  /** Lets the writes that wait for a session report why the cluster has not opened one. */
  void noteFailureToOpen(Failure failure) {
    waiting.forEach(call -> call.patience.noteFailure(failure));
  }

  /** Notes that the cluster no longer has the session of this ticket. */
  void onGone(Ticket ticket) {
    if (ticket.window == window) {
      window = null;
      startWaiting();
    }
  }

  /** Frees the session in the cluster. If that fails, it expires after an hour. */
  void close(Runnable then) {
    Member member = dispatcher.members.pickUsable(true, other -> other.failure != null);
    if (window == null || member == null) {
      then.run();
      return;
    }
    byte[] request = CloseRequest.newBuilder().setSession(window.id).build().toByteArray();
    Metadata metadata = dispatcher.login.newMetadata();
    dispatcher.discovery.addClusterId(member, metadata);
    new Exchange(member, exchange -> then.run())
        .start(Rpc.CLOSE_SESSION, request, metadata, CLOSE_TIMEOUT_US);
  }

  private void startWaiting() {
    while (!waiting.isEmpty() && !dispatcher.isClosed()) {
      if (window == null) {
        open();
        return;
      }
      if (window.last - window.acknowledged >= WINDOW) {
        return;
      }
      Iterator<Call> first = waiting.iterator();
      Call call = first.next();
      first.remove();
      call.startInSession(new Ticket(window, ++window.last, drawNonce()));
    }
  }

  private void open() {
    if (!isOpening) {
      isOpening = true;
      var request = new Request(Rpc.OPEN_SESSION, Request.Kind.OPEN, new byte[0]);
      dispatcher.submitOwn(request, OpenResponse.parser(), this::onOpened);
    }
  }

  private void onOpened(OpenResponse reply, KeelException error) {
    isOpening = false;
    if (error == null) {
      window = new Window(reply.getSession());
    } else if (!Dispatcher.isTimeout(error)) {
      List.copyOf(waiting).forEach(call -> call.fail(error));
    }
    startWaiting();
  }

  // Only a seed comes straight from the operating system. A clone of this process would repeat
  // the results of nextLong(), which has a buffer.
  private static long drawNonce() {
    return ByteBuffer.wrap(ENTROPY.generateSeed(Long.BYTES)).getLong();
  }

  private static SecureRandom openEntropy() {
    try {
      return SecureRandom.getInstance("NativePRNGNonBlocking");
    } catch (NoSuchAlgorithmException notUnix) {
      return new SecureRandom();
    }
  }

  private static Metadata.Key<String> keyOf(String name) {
    return Metadata.Key.of(name, Metadata.ASCII_STRING_MARSHALLER);
  }
}
