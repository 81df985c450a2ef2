// Tests which calls the client repeats, with members that the test simulates.
#include <gtest/gtest.h>

#include <atomic>
#include <boost/asio/bind_cancellation_slot.hpp>
#include <boost/asio/cancellation_signal.hpp>
#include <chrono>
#include <future>
#include <set>
#include <thread>

#include "api/etcdserverpb/kv.pb.h"
#include "client/cpp/core/raw.h"
#include "keel/asio.h"
#include "keel/kv.h"
#include "keel/maintenance.h"
#include "tests/unit/client/cpp/fake_members.h"

namespace keel {
namespace {

constexpr const char* kPut = "/etcdserverpb.KV/Put";
constexpr const char* kDelete = "/etcdserverpb.KV/DeleteRange";
constexpr const char* kRange = "/etcdserverpb.KV/Range";
constexpr const char* kTxn = "/etcdserverpb.KV/Txn";

using Answer = FakeMembers::Answer;

Answer PutDone() { return {.message = etcdserverpb::PutResponse().SerializeAsString()}; }

TEST(Calls, AWriteWithAnUnknownOutcomeIsRepeatedWithItsSequenceNumber) {
  FakeMembers members(3);
  int sent = 0;
  members.Serve(kPut, [&](const ReceivedRequest& /*received*/) {
    if (++sent <= 2) return Answer{.status = StatusOf(ApiError::kTimeout)};
    return PutDone();
  });
  const Client client(members.ClientOptions());
  const Result<PutResult> put = client.Put("k", "v");
  EXPECT_TRUE(put.ok()) << put.status();
  const std::vector<ReceivedRequest> received = members.RequestsTo(kPut);
  ASSERT_EQ(received.size(), 3U);
  for (const ReceivedRequest& each : received) {
    EXPECT_EQ(each.session, "1");
    EXPECT_EQ(each.sequence, "1");
  }
  EXPECT_TRUE(client.Put("k", "v").ok());
  EXPECT_EQ(members.RequestsTo(kPut).back().sequence, "2");
  EXPECT_EQ(members.RequestsTo(kPut).back().acknowledged, "1");
}

TEST(Calls, AReadOnlyTransactionIsRepeatedWithoutASequenceNumber) {
  FakeMembers members(3);
  int sent = 0;
  members.Serve(kTxn, [&](const ReceivedRequest& /*received*/) {
    if (++sent <= 2) return Answer{.status = StatusOf(ApiError::kTimeout)};
    return Answer{.message = etcdserverpb::TxnResponse().SerializeAsString()};
  });
  const Client client(members.ClientOptions());
  const GetRequest get(KeyRange::One("k"));
  const Txn reads = Txn().If(Exists("k")).Then(get, Txn().Else(get));
  const Result<TxnResult> read = client.Commit(reads);
  EXPECT_TRUE(read.ok()) << read.status();
  EXPECT_EQ(members.RequestsTo(kTxn).size(), 3U);
  for (const ReceivedRequest& each : members.RequestsTo(kTxn)) EXPECT_EQ(each.session, "");
  // A transaction that contains a write gets a sequence number, even if the write is in the branch
  // that does not run.
  const Txn writes = Txn().Then(get, Txn().Else(DeleteRequest(KeyRange::One("k"))));
  EXPECT_TRUE(client.Commit(writes).ok());
  EXPECT_EQ(members.RequestsTo(kTxn).back().session, "1");
}

TEST(Calls, WithoutASessionAWriteWithAnUnknownOutcomeIsNotRepeated) {
  FakeMembers members(3);
  members.Serve(kPut, [](const ReceivedRequest& /*received*/) {
    return Answer{.status = StatusOf(ApiError::kTimeout)};
  });
  members.Serve("/keel.api.Session/Open", [](const ReceivedRequest& /*received*/) {
    return Answer{.status = Unimplemented("unknown service keel.api.Session")};
  });
  const Client client(members.ClientOptions());
  const Result<PutResult> put = client.Put("k", "v");
  EXPECT_TRUE(IsOutcomeUnknown(put.status())) << put.status();
  EXPECT_EQ(members.RequestsTo(kPut).size(), 1U);
  EXPECT_EQ(members.RequestsTo(kPut)[0].session, "");
}

// The write waits for a session, so it fails without an attempt of its own.
TEST(Calls, AFirstWriteWithoutAConnectionReportsTheCause) {
  FakeMembers members(1);
  members.SetDown(0, true);
  Options options = members.ClientOptions();
  options.timeout = Milliseconds(100);
  const Client client(options);
  const Status status = BeginWithTimeout(client, options.timeout, /*puts=*/true).get();
  EXPECT_EQ(status.code(), Code::kDeadlineExceeded);
  EXPECT_NE(status.message().find("connection refused"), std::string_view::npos) << status;
}

// A name with an empty label is invalid, so no DNS server is asked.
TEST(Calls, TheErrorNamesAHostThatDoesNotResolve) {
  const Client client({.endpoints = {"no..such:2379"}, .connect_timeout = Milliseconds(20'000)});
  etcdserverpb::RangeResponse response;
  const Status status =
      Call(client, kRange, etcdserverpb::RangeRequest(), &response, {.retry = Retry::kUnsent});
  EXPECT_NE(status.message().find("the name \"no..such\" does not resolve"), std::string_view::npos)
      << status;
}

TEST(Calls, AWriteThatHadNoEffectIsRepeatedEvenWithoutExactlyOnce) {
  FakeMembers members(3);
  int sent = 0;
  members.Serve(kPut, [&](const ReceivedRequest& /*received*/) {
    if (++sent <= 3) return Answer{.status = StatusOf(ApiError::kLeaderChanged)};
    return PutDone();
  });
  Options options = members.ClientOptions();
  options.exactly_once = false;
  const Client client(std::move(options));
  EXPECT_TRUE(client.Put("k", "v").ok());
  EXPECT_EQ(members.RequestsTo(kPut).size(), 4U);
}

TEST(Calls, ARefusedWriteIsNotRepeated) {
  FakeMembers members(3);
  members.Serve(kPut, [](const ReceivedRequest& /*received*/) {
    return Answer{.status = StatusOf(ApiError::kNoSpace)};
  });
  const Client client(members.ClientOptions());
  EXPECT_EQ(client.Put("k", "v").status(), StatusOf(ApiError::kNoSpace));
  EXPECT_EQ(members.RequestsTo(kPut).size(), 1U);
}

TEST(Calls, ALostSessionIsReplacedUnlessTheWriteMayHaveTakenEffect) {
  FakeMembers members(1);
  bool doubt = false;
  members.Serve(kPut, [&](const ReceivedRequest& received) {
    if (received.session != "1") return PutDone();
    if (std::exchange(doubt, false)) {
      return Answer{.status = StatusOf(ApiError::kTimeout)};
    }
    return Answer{.status = StatusOf(ApiError::kSessionUnknown)};
  });
  {
    const Client client(members.ClientOptions());
    EXPECT_TRUE(client.Put("k", "v").ok());
    EXPECT_EQ(members.RequestsTo(kPut).back().session, "2");
    EXPECT_EQ(members.RequestsTo(kPut).back().sequence, "1");
  }
  FakeMembers others(1);
  doubt = true;
  others.Serve(kPut, [&](const ReceivedRequest& /*received*/) {
    if (std::exchange(doubt, false)) {
      return Answer{.status = StatusOf(ApiError::kTimeout)};
    }
    return Answer{.status = StatusOf(ApiError::kSessionUnknown)};
  });
  const Client client(others.ClientOptions());
  EXPECT_TRUE(IsOutcomeUnknown(client.Put("k", "v").status()));
  EXPECT_EQ(others.RequestsTo(kPut).size(), 2U);
}

TEST(Calls, GoToTheLeaderOnceItIsKnown) {
  FakeMembers members(3);
  members.SetLeader(2);
  members.Serve(kPut, [](const ReceivedRequest& /*received*/) { return PutDone(); });
  const Client client(members.ClientOptions());
  const Kv& kv = client;
  const auto until_leader_is = [&](const std::string& name) {
    while (true) {
      EXPECT_TRUE(kv.Put("k", "v").ok());
      for (const Client::Endpoint& endpoint : client.Endpoints()) {
        if (endpoint.leader && endpoint.address == name) return;
      }
    }
  };
  until_leader_is(FakeMembers::NameOf(2));
  EXPECT_TRUE(kv.Put("k", "v").ok());
  EXPECT_EQ(members.RequestsTo(kPut).back().member, 2U);
  members.SetLeader(1);
  members.SetDown(2, true);
  until_leader_is(FakeMembers::NameOf(1));
  EXPECT_TRUE(kv.Put("k", "v").ok());
  EXPECT_EQ(members.RequestsTo(kPut).back().member, 1U);
}

TEST(Calls, ReadsAreSpreadAndFailOver) {
  FakeMembers members(3);
  members.Serve(kRange, [](const ReceivedRequest& /*received*/) {
    return Answer{.message = etcdserverpb::RangeResponse().SerializeAsString()};
  });
  const Client client(members.ClientOptions());
  const Kv& kv = client;
  EXPECT_TRUE(kv.Get("k").ok());
  while (client.Endpoints().size() < 3) std::this_thread::sleep_for(Milliseconds(1));
  for (int i = 0; i < 30; ++i) EXPECT_TRUE(kv.Get("k").ok());
  std::set<size_t> members_used;
  for (const ReceivedRequest& received : members.RequestsTo(kRange))
    members_used.insert(received.member);
  EXPECT_EQ(members_used.size(), 3U);
  members.SetDown(0, true);
  members.SetDown(1, true);
  for (int i = 0; i < 30; ++i) EXPECT_TRUE(kv.Get("k").ok());
}

TEST(Calls, ACallToOneMemberIsNotSentToOthers) {
  FakeMembers members(3);
  members.SetDown(1, true);
  const Client client(members.ClientOptions());
  const Maintenance there(client.WithTarget(Target::At(FakeMembers::NameOf(1))));
  EXPECT_EQ(there.Status({}).status().code(), Code::kUnavailable);
  const Maintenance other(client.WithTarget(Target::At(FakeMembers::NameOf(2))));
  EXPECT_EQ(other.Status({})->header.member, NodeId(3));
  const Maintenance nowhere(client.WithTarget(Target::At("host:x")));
  EXPECT_EQ(nowhere.Status({}).status().code(), Code::kInvalidArgument);
}

Options PickFirstOptions(FakeMembers* members, size_t count) {
  Options options = members->ClientOptions();
  options.endpoints.clear();
  for (size_t i = 0; i < count; ++i) options.endpoints.push_back(FakeMembers::NameOf(i));
  options.balance = Balance::kPickFirst;
  options.discover = false;
  return options;
}

TEST(Calls, ACallDoesNotReturnToAHungLeaderWhileTheOthersElectANewOne) {
  FakeMembers members(3);
  std::atomic<int> hung = 0;  // 0 until the leader hangs; then counts the requests
  members.Serve(kPut, [&](const ReceivedRequest& received) {
    // The followers still name member 0 as their leader, and cannot serve the second attempt yet.
    return hung > 0 && (++hung <= 3 || received.member == 0) ? Answer{.silent = true} : PutDone();
  });
  Options options = members.ClientOptions();
  options.timeout = std::chrono::minutes(5);
  options.attempt_timeout = Milliseconds(100);
  const Client client(options);
  while (client.Put("k", "v").ok() && !client.Endpoints().front().leader) continue;
  const size_t before = members.RequestsTo(kPut).size();
  hung = 1;
  ASSERT_TRUE(client.Put("k", "v").ok());
  EXPECT_NE(members.RequestsTo(kPut).at(before + 2).member, 0U);
}

TEST(Calls, PickFirstKeepsToTheFirstVoterThatKnowsALeaderUntilItFails) {
  FakeMembers members(4);
  members.Serve("/etcdserverpb.Maintenance/Status", [](const ReceivedRequest& heard) {
    etcdserverpb::StatusResponse response;
    response.mutable_header()->set_member_id(heard.member + 1);
    // The first member hangs, the second one is a learner.
    response.set_leader(4);
    response.set_islearner(heard.member == 1);
    return Answer{.message = response.SerializeAsString(), .silent = heard.member == 0};
  });
  members.Serve(kRange, [](const ReceivedRequest& /*heard*/) {
    return Answer{.message = etcdserverpb::RangeResponse().SerializeAsString()};
  });
  const Client client(PickFirstOptions(&members, 4));
  std::set<size_t> contacted;
  for (int i = 0; i < 9; ++i) {
    ASSERT_TRUE(client.Get("k").ok());
    contacted.insert(members.RequestsTo(kRange).back().member);
  }
  ASSERT_EQ(contacted.size(), 1U);
  const size_t first = *contacted.begin();
  EXPECT_GE(first, 2U);
  members.SetDown(first, true);
  EXPECT_TRUE(client.Get("k").ok());
  EXPECT_EQ(members.RequestsTo(kRange).back().member, first == 2 ? 3U : 2U);
}

TEST(Calls, PickFirstTakesAMemberWithoutALeaderIfThereIsNoBetterOne) {
  FakeMembers members(2);
  members.Serve("/etcdserverpb.Maintenance/Status", [](const ReceivedRequest& /*heard*/) {
    return Answer{.message = etcdserverpb::StatusResponse().SerializeAsString()};
  });
  const Status refusal = StatusOf(ApiError::kNoLeader);
  members.Serve(kRange,
                [&](const ReceivedRequest& /*heard*/) { return Answer{.status = refusal}; });
  const Client client(PickFirstOptions(&members, 2));
  etcdserverpb::RangeResponse response;
  for (int i = 0; i < 3; ++i) {
    EXPECT_EQ(
        Call(client, kRange, etcdserverpb::RangeRequest(), &response, {.retry = Retry::kUnsent}),
        refusal);
  }
}

TEST(Calls, AnUnsentRequestIsTriedAtEachMemberAndThenFails) {
  FakeMembers members(2);
  members.Serve(kRange, [](const ReceivedRequest& /*heard*/) {
    return Answer{.message = etcdserverpb::RangeResponse().SerializeAsString()};
  });
  members.SetDown(0, true);
  etcdserverpb::RangeResponse response;
  for (const Balance balance : {Balance::kRoundRobin, Balance::kPickFirst}) {
    members.SetDown(1, false);
    Options options = PickFirstOptions(&members, 2);
    options.balance = balance;
    const Client client(std::move(options));
    const auto call = [&] {
      return Call(client, kRange, etcdserverpb::RangeRequest(), &response,
                  {.retry = Retry::kUnsent});
    };
    EXPECT_TRUE(call().ok());
    members.SetDown(1, true);
    // Not DEADLINE_EXCEEDED, which the operation's own timeout would give.
    EXPECT_EQ(call().code(), Code::kUnavailable);
  }
}

TEST(Calls, EndAtTheirDeadlineAndReportTheCause) {
  FakeMembers members(2);
  members.SetDown(0, true);
  members.SetDown(1, true);
  const Client client(members.ClientOptions());
  const Status read = BeginWithTimeout(client, Milliseconds(100), /*puts=*/false).get();
  EXPECT_EQ(read.code(), Code::kDeadlineExceeded);
  EXPECT_NE(read.message().find("connection refused"), std::string_view::npos) << read;
  const Status write = BeginWithTimeout(client, Milliseconds(100), /*puts=*/true).get();
  EXPECT_EQ(write.code(), Code::kDeadlineExceeded);
  EXPECT_FALSE(IsOutcomeUnknown(write)) << write;
}

TEST(Calls, AWriteWithoutAReplyHasAnUnknownOutcome) {
  FakeMembers members(1);
  members.Serve(kPut, [](const ReceivedRequest& /*received*/) { return Answer{.silent = true}; });
  members.Serve(kDelete, [](const ReceivedRequest& /*received*/) {
    return Answer{.message = etcdserverpb::DeleteRangeResponse().SerializeAsString()};
  });
  const Client client(members.ClientOptions());
  // This call opens the session.
  EXPECT_TRUE(client.Delete("k").ok());
  const Status write = BeginWithTimeout(client, Milliseconds(200), /*puts=*/true).get();
  EXPECT_TRUE(IsOutcomeUnknown(write)) << write;
  EXPECT_EQ(write.code(), Code::kDeadlineExceeded);
}

TEST(Calls, AMemberThatDoesNotReplyIsAvoided) {
  FakeMembers members(3);
  members.Serve(kPut, [](const ReceivedRequest& received) {
    return received.member == 0 ? Answer{.silent = true} : PutDone();
  });
  Options options = members.ClientOptions();
  options.attempt_timeout = Milliseconds(50);
  const Client client(std::move(options));
  const Kv& kv = client;
  for (int i = 0; i < 5; ++i) EXPECT_TRUE(kv.Put("k", "v").ok());
  std::set<std::string> sequences;
  for (const ReceivedRequest& received : members.RequestsTo(kPut)) {
    if (received.member != 0) sequences.insert(received.sequence);
  }
  EXPECT_EQ(sequences, (std::set<std::string>{"1", "2", "3", "4", "5"}));
}

TEST(Calls, SendTheCredentialsOfTheirClient) {
  FakeMembers members(1);
  members.Serve(kPut, [](const ReceivedRequest& received) {
    if (received.token == "secret") return PutDone();
    return Answer{.status = StatusOf(ApiError::kInvalidAuthToken)};
  });
  {
    const Client client(members.ClientOptions());
    EXPECT_EQ(client.Put("k", "v").status().code(), Code::kUnauthenticated);
  }
  Options options = members.ClientOptions();
  options.credentials = [] {
    return std::vector<std::pair<std::string, std::string>>{{"token", "secret"}};
  };
  const Client client(std::move(options));
  EXPECT_TRUE(client.Put("k", "v").ok());
}

TEST(Calls, CanBeCancelledThroughTheirSlot) {
  FakeMembers members(1);
  members.Serve(kRange, [](const ReceivedRequest& /*received*/) { return Answer{.silent = true}; });
  const Client client(members.ClientOptions());
  boost::asio::cancellation_signal signal;
  std::promise<Status> ended;
  client.Get(KeyRange::One("k"), boost::asio::bind_cancellation_slot(
                                     signal.slot(), [&](const Result<GetResult>& answer) {
                                       ended.set_value(answer.status());
                                     }));
  while (members.RequestsTo(kRange).empty()) std::this_thread::sleep_for(Milliseconds(1));
  signal.emit(boost::asio::cancellation_type::terminal);
  EXPECT_EQ(ended.get_future().get().code(), Code::kCancelled);
}

TEST(Calls, EndWithTheirClient) {
  FakeMembers members(1);
  members.Serve(kRange, [](const ReceivedRequest& /*received*/) { return Answer{.silent = true}; });
  std::promise<Status> ended;
  {
    const Client client(members.ClientOptions());
    client.Get(KeyRange::One("k"),
               [&](const Result<GetResult>& answer) { ended.set_value(answer.status()); });
  }
  EXPECT_EQ(ended.get_future().get().code(), Code::kCancelled);
}

TEST(Calls, EveryOperationReportsAMissingTlsFile) {
  const Client client({.tls = TlsOptions{.trusted_ca_file = "/none/ca.pem"}});
  EXPECT_NE(client.status().message().find("cannot read /none/ca.pem"), std::string::npos);
  EXPECT_EQ(client.Put("k", "v").status(), client.status());
}

TEST(Calls, EveryOperationReportsInvalidOptions) {
  const Client client({.endpoints = {"no port:x"}});
  EXPECT_EQ(client.status().code(), Code::kInvalidArgument);
  EXPECT_EQ(client.Put("k", "v").status(), client.status());
}

TEST(Calls, OpeningASessionIgnoresTheLimitOfOperations) {
  FakeMembers members(1);
  members.Serve(kPut, [](const ReceivedRequest& /*received*/) { return PutDone(); });
  Options options = members.ClientOptions();
  options.operations_max = 1;
  const Client client(std::move(options));
  const Result<PutResult> put = client.Put("k", "v");
  EXPECT_TRUE(put.ok()) << put.status();
  EXPECT_EQ(members.RequestsTo(kPut).back().session, "1");
}

TEST(Calls, OperationsAboveTheLimitAreRefusedAtOnce) {
  FakeMembers members(1);
  members.Serve(kRange, [](const ReceivedRequest& /*received*/) { return Answer{.silent = true}; });
  Options options = members.ClientOptions();
  options.operations_max = 10;
  const Client client(std::move(options));
  const Kv& kv = client;
  for (int i = 0; i < 10; ++i) {
    kv.Get(KeyRange::One("k"), [](const Result<GetResult>& /*answer*/) {});
  }
  EXPECT_EQ(kv.Get("k").status().code(), Code::kResourceExhausted);
}

TEST(Calls, AWriteWhoseReplyIsTooLargeHasAnUnknownOutcome) {
  FakeMembers members(1);
  const Status too_large = ResourceExhausted("received message larger than max (9 vs. 8)");
  const auto lose = [&](const ReceivedRequest& /*received*/) {
    return Answer{.status = too_large, .lost = true};
  };
  members.Serve(kPut, lose);
  members.Serve(kRange, lose);
  const Client client(members.ClientOptions());
  const Status write = client.Put("k", "v").status();
  EXPECT_TRUE(IsOutcomeUnknown(write)) << write;
  EXPECT_EQ(write.code(), Code::kResourceExhausted);
  // The client must not repeat the put, because the next reply would be as large.
  EXPECT_EQ(members.RequestsTo(kPut).size(), 1U);
  for (const Retry retry : {Retry::kUnsent, Retry::kSafe, Retry::kIdempotent, Retry::kOnce}) {
    etcdserverpb::PutResponse response;
    const Status raw = Call(client, kPut, etcdserverpb::PutRequest(), &response, {.retry = retry});
    EXPECT_TRUE(IsOutcomeUnknown(raw)) << raw;
  }
  EXPECT_EQ(client.Get("k").status(), too_large);
}

TEST(Calls, AWriteWhoseReplyIsInvalidHasAnUnknownOutcome) {
  FakeMembers members(1);
  const auto garble = [](const ReceivedRequest& /*received*/) { return Answer{.message = "\xff"}; };
  members.Serve(kPut, garble);
  members.Serve(kRange, garble);
  const Client client(members.ClientOptions());
  const Status write = client.Put("k", "v").status();
  EXPECT_TRUE(IsOutcomeUnknown(write)) << write;
  etcdserverpb::PutResponse response;
  const Status raw = Call(client, kPut, etcdserverpb::PutRequest(), &response);
  EXPECT_TRUE(IsOutcomeUnknown(raw)) << raw;
  EXPECT_EQ(client.Get("k").status(),
            Internal("the server's response is not a valid Protobuf message"));
}

TEST(Calls, AWriteWaitsWhileTheWindowOfItsSessionIsFull) {
  FakeMembers members(1);
  members.Serve(kPut, [](const ReceivedRequest& received) {
    return received.sequence == "1" ? Answer{.silent = true} : PutDone();
  });
  Options options = members.ClientOptions();
  options.writes_in_flight_max = 3;
  const Client client(std::move(options));
  std::future<Status> first = BeginWithTimeout(client, Milliseconds(1'000), /*puts=*/true);
  while (members.RequestsTo(kPut).empty()) std::this_thread::sleep_for(Milliseconds(1));
  const Kv& patient = client;
  EXPECT_TRUE(patient.Put("b", "").ok());
  EXPECT_TRUE(patient.Put("c", "").ok());
  // The first put fills the session's window until its timeout; then the fourth one can start.
  EXPECT_TRUE(patient.Put("d", "").ok());
  EXPECT_TRUE(IsOutcomeUnknown(first.get()));
  EXPECT_EQ(members.RequestsTo(kPut).back().acknowledged, "3");
}

}  // namespace
}  // namespace keel
