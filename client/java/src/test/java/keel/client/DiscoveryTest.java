package keel.client;

import static org.junit.jupiter.api.Assertions.assertEquals;

import java.io.IOException;
import java.util.List;
import java.util.concurrent.CopyOnWriteArrayList;
import java.util.function.Consumer;
import keel.client.FakeMember.Received;
import keel.client.internal.etcdserverpb.AuthenticateResponse;
import keel.client.internal.etcdserverpb.Member;
import keel.client.internal.etcdserverpb.MemberListResponse;
import keel.client.internal.etcdserverpb.RangeResponse;
import keel.client.internal.etcdserverpb.ResponseHeader;
import keel.client.internal.etcdserverpb.StatusResponse;
import org.junit.jupiter.api.AfterEach;
import org.junit.jupiter.api.Test;
import org.junit.jupiter.api.Timeout;

/** Tests advertised addresses that lead to another cluster. */
@Timeout(value = 120, threadMode = Timeout.ThreadMode.SEPARATE_THREAD)
class DiscoveryTest {
  private final FakeMember seed = new FakeMember();
  private final FakeMember advertised = new FakeMember();
  private final List<Received> received = new CopyOnWriteArrayList<>();
  private final KeelClient keel = seed.builder().login("ann", "password").build();

  DiscoveryTest() throws IOException {
    seed.handler = request -> answer(request, 1, 1);
  }

  @AfterEach
  void close() {
    keel.close();
    seed.close();
    advertised.close();
  }

  /** The members know no leader, so the client keeps asking them while it is in use. */
  private void answer(Received request, long clusterId, long memberId) {
    var header = ResponseHeader.newBuilder().setClusterId(clusterId).setMemberId(memberId);
    var listed = Member.newBuilder().addClientURLs("http://" + advertised.endpoint());
    request.reply(
        switch (request.method()) {
          case "Authenticate" -> AuthenticateResponse.newBuilder().setToken("valid").build();
          case "MemberList" ->
              MemberListResponse.newBuilder().setHeader(header).addMembers(listed).build();
          case "Status" -> StatusResponse.newBuilder().setHeader(header).build();
          default -> RangeResponse.newBuilder().setHeader(header).build();
        });
  }

  private void answerAsStranger(Received request) {
    if (request.method().equals("AuthStatus")) {
      answer(request, 2, 3);
    } else {
      request.fail(FakeMember.OLD_TOKEN);
    }
  }

  private void advertise(Consumer<Received> member) {
    advertised.handler =
        request -> {
          received.add(request);
          member.accept(request);
        };
  }

  private long count(String method) {
    return received.stream().filter(request -> request.method().equals(method)).count();
  }

  private void read() throws InterruptedException {
    keel.async().get("key").handle((found, error) -> error).join();
    Thread.sleep(10);
  }

  @Test
  void anAdvertisedAddressOfAnotherClusterGetsNoToken() throws Exception {
    advertise(this::answerAsStranger);
    while (received.size() < 3) {
      read();
    }
    assertEquals(0, received.stream().filter(request -> request.header("token") != null).count());
  }

  @Test
  void anAddressThatPassesToAClusterWithLoginsIsLeft() throws Exception {
    advertise(request -> answer(request, 1, 2));
    while (count("Range") == 0) {
      read();
    }
    advertise(this::answerAsStranger);
    // The client sends the second question only after it has handled the reply to the first.
    for (long before = count("AuthStatus"); count("AuthStatus") < before + 2; ) {
      read();
    }
    long reads = count("Range");
    for (int i = 0; i < 10; i++) {
      keel.get("key");
    }
    assertEquals(reads, count("Range"));
  }
}
