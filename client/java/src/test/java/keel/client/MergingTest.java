package keel.client;

import static org.junit.jupiter.api.Assertions.assertTrue;

import java.io.IOException;
import java.util.List;
import java.util.concurrent.CompletableFuture;
import java.util.stream.Stream;
import keel.client.errors.KeelException;
import keel.client.internal.api.BatchResponse;
import keel.client.internal.api.OpenResponse;
import keel.client.internal.etcdserverpb.PutResponse;
import org.junit.jupiter.api.Test;
import org.junit.jupiter.api.Timeout;

@Timeout(value = 120, threadMode = Timeout.ThreadMode.SEPARATE_THREAD)
class MergingTest {
  private final CompletableFuture<Void> hasBatch = new CompletableFuture<>();

  @Test
  void closingTheClientLeavesItsMergedWritesInDoubt() throws IOException {
    List<CompletableFuture<Throwable>> errors;
    try (var member = new FakeMember();
        KeelClient keel = member.connect()) {
      member.handler = this::answerAllButMergedCalls;
      do {
        errors =
            Stream.generate(() -> keel.async().put("k", "v").handle((revision, error) -> error))
                .limit(8)
                .toList();
        var all = CompletableFuture.allOf(errors.toArray(CompletableFuture<?>[]::new));
        CompletableFuture.anyOf(all, hasBatch).join();
      } while (!hasBatch.isDone());
    }
    List<Throwable> results = errors.stream().map(CompletableFuture::join).toList();
    assertTrue(results.stream().anyMatch(KeelException.OutcomeUnknown.class::isInstance));
  }

  private void answerAllButMergedCalls(FakeMember.Received received) {
    if (received.method().equals("Open")) {
      received.reply(OpenResponse.newBuilder().setSession(1).build());
    } else if (!received.method().equals("Calls")) {
      received.reply(PutResponse.getDefaultInstance());
    } else if (received.bytes().length == 0) {
      received.send(BatchResponse.getDefaultInstance());
      received.call().request(1);
    } else {
      received.call().request(1);
      hasBatch.complete(null);
    }
  }
}
