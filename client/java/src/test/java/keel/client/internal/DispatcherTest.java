package keel.client.internal;

import static org.junit.jupiter.api.Assertions.assertTrue;

import java.time.Duration;
import java.util.List;
import java.util.concurrent.CompletableFuture;
import keel.client.errors.KeelException;
import org.junit.jupiter.api.Test;
import org.junit.jupiter.api.Timeout;

@Timeout(value = 120, threadMode = Timeout.ThreadMode.SEPARATE_THREAD)
class DispatcherTest {
  @Test
  void anErrorInATickEndsTheTasksInsteadOfTheirTimeouts() {
    var endpoints = List.of(Endpoint.parse("127.0.0.1:1", false));
    var dispatcher =
        new Dispatcher(new Settings(endpoints, null, "", "", Duration.ofHours(1), false));
    var ended = new CompletableFuture<KeelException>();
    var task =
        new Dispatcher.Task() {
          @Override
          public void check(long nowUs) {
            throw new NoSuchMethodError("of another version");
          }

          @Override
          public void fail(KeelException error) {
            ended.complete(error);
          }
        };
    dispatcher.loop.post(() -> dispatcher.add(task));
    assertTrue(ended.join().getMessage().contains("io.grpc:grpc-bom"));
    dispatcher.close();
  }
}
