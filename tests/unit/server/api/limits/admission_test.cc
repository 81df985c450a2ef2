// Tests of admission: the queue alone, and in front of a simulated cluster.
#include "server/api/limits/admission.h"

#include <gmock/gmock.h>

#include <deque>
#include <map>

#include "tests/support/api/api_cluster.h"

namespace keel::api_test {
namespace {

using server_api::AdmissionQueue;

// A member with room for 64 small requests, which finishes one of them in each millisecond.
class AdmissionTest : public testing::Test {
 protected:
  static constexpr size_t kRoomBytes = 64 * AdmissionQueue::kOverheadBytes;

  struct Sender {
    std::string user;
    uint64_t connection = 0;
    size_t size_bytes = 0;
    uint64_t deadline_us = 0;
    size_t thread = 0;
    bool repeats = false;  // sends a new request for each one that was served
    int served = 0;
    std::vector<std::string> refusals;
  };
  struct Job final : AdmissionQueue::Request, std::enable_shared_from_this<Job> {
    Job(AdmissionTest* owner, Sender* from) : test(owner), sender(from) {}
    void Start() override { test->running_.push_back(shared_from_this()); }
    void Refuse(Status why) override { sender->refusals.push_back(why.ToString()); }
    AdmissionTest* const test;
    Sender* const sender;
  };

  void Send(Sender* sender, uint64_t count) {
    for (uint64_t i = 0; i < count; ++i) {
      queues_[sender->thread].Add(
          {sender->user, sender->connection, sender->size_bytes, sender->deadline_us},
          std::make_shared<Job>(this, sender));
    }
  }
  void Serve(uint64_t ms) {
    for (uint64_t i = 0; i < ms; ++i) {
      world_.RunFor(1'000);
      if (running_.empty()) continue;
      const std::shared_ptr<Job> job = running_.front();
      running_.pop_front();
      ++job->sender->served;
      queues_[job->sender->thread].Finish(job.get());
      Send(job->sender, job->sender->repeats ? 1 : 0);
    }
  }

  World world_{1};
  node_test::SimExecutor executor_{&world_, {}};
  node_test::SimClock clock_{&world_, 0};
  static constexpr server_api::AdmissionOptions kOptions{.running_bytes_max = kRoomBytes,
                                                         .queue_ms_max = 300};
  AdmissionQueue::Group group_;
  AdmissionQueue queues_[2] = {{kOptions, &executor_, &clock_, &group_},
                               {kOptions, &executor_, &clock_, &group_}};
  std::deque<std::shared_ptr<Job>> running_;
};

TEST_F(AdmissionTest, ANewcomerStartsAtOnceBesideAFlood) {
  Sender flood{.connection = 1};
  Sender quiet{.connection = 2};
  Send(&flood, 500);
  Send(&quiet, 1);
  EXPECT_EQ(running_.size(), 33U);
  EXPECT_EQ(running_.back()->sender, &quiet);
}

TEST_F(AdmissionTest, MoreRequestsGiveAConnectionNoLargerShare) {
  Sender greedy{.connection = 1, .repeats = true};
  Sender modest{.connection = 2, .repeats = true};
  Send(&greedy, 75);
  Send(&modest, 20);
  Serve(4'000);
  EXPECT_NEAR(modest.served, 2'000, 50);
}

TEST_F(AdmissionTest, AUserWithManyConnectionsGetsAtMostTwoShares) {
  std::deque<Sender> many;
  for (uint64_t i = 0; i < 100; ++i) {
    Send(&many.emplace_back(Sender{.user = "many", .connection = i, .repeats = true}), 1);
  }
  Sender one{.user = "one", .connection = 100, .repeats = true};
  Send(&one, 20);
  Serve(3'000);
  EXPECT_GT(one.served, 900);
  for (const Sender& each : many) EXPECT_GT(each.served, 15);
}

TEST_F(AdmissionTest, RefusesWhatWaitsTooLongWhileOthersAreServed) {
  Sender flood;
  Send(&flood, 500);
  Serve(400);
  EXPECT_NEAR(flood.served, 332, 20);
  ASSERT_EQ(flood.served + flood.refusals.size(), 500U);
  EXPECT_THAT(flood.refusals.back(), testing::ContainsRegex("too many requests.*waited too long"));
}

TEST_F(AdmissionTest, RefusesManyLateRequestsWithOtherTasksInBetween) {
  Sender patient{.connection = 1};
  Sender hurried{.connection = 1, .deadline_us = clock_.MonotonicUs() + 20'000};
  Send(&patient, 40);
  Send(&hurried, 400);
  size_t refused_at_first = 0;
  // This timer is due just after the first tick of the queue.
  executor_.PostAfter(20'000, [&] { refused_at_first = hurried.refusals.size(); });
  world_.RunFor(30'000);
  EXPECT_THAT(refused_at_first, testing::AllOf(testing::Gt(0U), testing::Lt(100U)));
  EXPECT_EQ(hurried.refusals.size(), 400U);
  EXPECT_THAT(patient.refusals, testing::IsEmpty());
}

TEST_F(AdmissionTest, AFloodIsRefusedAtOnceUntilItKeepsToItsShare) {
  Sender other{.connection = 1, .repeats = true};
  Sender flood{.connection = 2};
  Send(&other, 16);
  Send(&flood, 520);
  Serve(400);
  flood.refusals.clear();
  Send(&flood, 20);
  EXPECT_EQ(flood.refusals.size(), 4U);
  Serve(1'100);
  Send(&flood, 20);
  EXPECT_EQ(flood.refusals.size(), 4U);
}

TEST_F(AdmissionTest, BusyThreadsDivideTheRoomAndAnIdleOneLeavesIt) {
  Sender first{.connection = 1, .repeats = true};
  Sender second{.connection = 2, .thread = 1, .repeats = true};
  Send(&first, 60);
  Send(&second, 60);
  Serve(200);
  EXPECT_EQ(running_.size(), 32U) << "as many as for two connections on one thread";
  EXPECT_EQ(queues_[0].running_bytes(), queues_[1].running_bytes());
  second.repeats = false;
  Serve(500);
  EXPECT_EQ(queues_[0].running_bytes(), kRoomBytes / 2);
}

TEST_F(AdmissionTest, TheLimitOnWaitingRequestsHoldsForAllThreadsTogether) {
  Sender first{.connection = 1};
  Sender second{.connection = 2, .thread = 1};
  Send(&first, 2'000);
  Send(&second, 2'000);
  EXPECT_EQ(queues_[0].waiting_bytes() + queues_[1].waiting_bytes(), 12 * kRoomBytes);
}

// The parameter is the thread of the flood.
class AdmissionFloodTest : public AdmissionTest, public testing::WithParamInterface<size_t> {};
INSTANTIATE_TEST_SUITE_P(OnThread, AdmissionFloodTest, testing::Values(0, 1));

TEST_P(AdmissionFloodTest, AFloodAddsLittleToTheLoadOfQuietClients) {
  Sender quiet{.connection = 1, .repeats = true};
  Sender flood{.connection = 2, .thread = GetParam()};
  Send(&quiet, 8);
  for (int i = 0; i < 100; ++i) {
    if (i == 50) quiet.served = flood.served = 0;
    Send(&flood, 100);
    Serve(20);
  }
  EXPECT_GT(quiet.served, 850);
  EXPECT_GT(flood.served, 50);
  EXPECT_TRUE(quiet.refusals.empty());
}

TEST_F(AdmissionTest, ALongQueueWithoutOtherClientsIsNoFlood) {
  Sender bulk{.repeats = true};
  Send(&bulk, 250);
  Serve(2'000);
  EXPECT_EQ(running_.size(), 32U);
  EXPECT_TRUE(bulk.refusals.empty());
}

TEST_F(AdmissionTest, AnElectionIsNoOverload) {
  Sender sender;
  Send(&sender, 200);
  world_.RunFor(3'000'000);
  Serve(200);
  EXPECT_EQ(sender.served, 200);
}

TEST_F(AdmissionTest, RefusesBeforeTheDeadline) {
  Sender sender{.deadline_us = clock_.MonotonicUs() + 100'000};
  Send(&sender, 40);
  world_.RunFor(80'000);
  EXPECT_EQ(sender.refusals.size(), 8U);
}

TEST_F(AdmissionTest, AFullQueueRefusesAtOnceAndOnlyThoseWhoFilledIt) {
  Sender flood{.connection = 1, .size_bytes = kRoomBytes};
  Sender quiet{.connection = 2};
  Send(&flood, 100);
  Send(&quiet, 10);
  ASSERT_EQ(flood.refusals.size(), 91U);
  EXPECT_THAT(flood.refusals.back(), testing::HasSubstr("queue is full"));
  Serve(100);
  EXPECT_EQ(quiet.served, 10);
}

TEST_F(AdmissionTest, RandomRequestsEndOnceAndStayWithinTheLimits) {
  Prng& prng = world_.prng();
  std::deque<Sender> senders;
  for (uint64_t i = 0; i < 200; ++i) {
    senders.push_back({std::to_string(prng.Below(7)), i, prng.Below(i % 9 == 0 ? 60'000 : 900)});
  }
  uint64_t open = 0;
  for (int step = 0; step < 3'000; ++step) {
    const uint64_t count = prng.Below(prng.OneIn(30) ? 400 : 4);
    Send(&senders[prng.Below(senders.size())], count);
    open += count;
    ASSERT_LT(queues_[0].running_bytes(), kRoomBytes + 65'000);
    ASSERT_LT(queues_[0].waiting_bytes(), 16 * kRoomBytes + 65'000);
    Serve(prng.Below(prng.OneIn(100) ? 600 : 4));
    ASSERT_TRUE(queues_[0].waiting_bytes() == 0 || !running_.empty()) << "a request was forgotten";
  }
  Serve(2'000);
  for (const Sender& sender : senders) open -= sender.served + sender.refusals.size();
  EXPECT_EQ(open, 0U);
  EXPECT_EQ(queues_[0].running_bytes() + queues_[0].waiting_bytes(), 0U);
  EXPECT_FALSE(world_.RunOne()) << "an idle queue has a timer";
}

TEST(Overload, DeletesPassWaitingPutsAndRefusedPutsHaveNoEffect) {
  ApiCluster cluster({.members = 3, .services = {.admission = {.running_bytes_max = 200'000}}});
  for (size_t i = 0; i < 3; ++i) cluster.sim().at(i).SetDiskPace({40'000, 40'000});
  std::map<Code, int64_t> ends;
  for (int i = 0; i < 1'000; ++i) {
    etcdserverpb::PutRequest put;
    put.set_key("k" + std::to_string(i));
    net::CallUnary(&cluster.server(0).channel(), {.path = "/etcdserverpb.KV/Put"},
                   net::SerializeMessage(put),
                   [&](const net::UnaryResult& end) { ++ends[end.status.code()]; });
  }
  etcdserverpb::TxnRequest txn;
  txn.add_success()->mutable_request_delete_range()->set_key("other");
  EXPECT_EQ(cluster.Call<etcdserverpb::TxnResponse>("/etcdserverpb.KV/Txn", txn).status, Status());
  EXPECT_GT(cluster.server(0).services().admission(server_api::Lane::kWrites).waiting_bytes(),
            1'000'000U);
  ASSERT_TRUE(
      cluster.RunUntil([&] { return ends[Code::kOk] + ends[Code::kResourceExhausted] == 1'000; }));
  EXPECT_GT(ends[Code::kResourceExhausted], 500);
  EXPECT_EQ(cluster.Put("last").response.header().revision(), ends[Code::kOk] + 2);
}

TEST(Overload, SerializableReadsPassReadsThatWaitForAQuorum) {
  ApiCluster cluster({.members = 3, .services = {.admission = {.running_bytes_max = 1}}});
  cluster.Kill(1);
  cluster.Kill(2);
  etcdserverpb::RangeRequest get;
  get.set_key("k");
  Stream waiting(&cluster, "/etcdserverpb.KV/Range");
  waiting.Send(get);
  waiting.CloseWrites();
  get.set_serializable(true);
  EXPECT_TRUE(cluster.Call<etcdserverpb::RangeResponse>("/etcdserverpb.KV/Range", get).status.ok());
  EXPECT_FALSE(waiting.log().done);
}

TEST(Admission, RefusesATransactionWithAVastNumberOfNestedFields) {
  ApiCluster cluster({.members = 1});
  etcdserverpb::TxnRequest txn;
  txn.add_success()->mutable_request_range()->set_key("a");
  const auto nest_and_send = [&] {
    const etcdserverpb::TxnRequest inner = std::exchange(txn, {});
    for (int i = 0; i < 30; ++i) *txn.add_success()->mutable_request_txn() = inner;
    return cluster.Call<etcdserverpb::TxnResponse>("/etcdserverpb.KV/Txn", txn).status;
  };
  EXPECT_EQ(nest_and_send(), Status());
  EXPECT_EQ(nest_and_send(), Status());
  EXPECT_EQ(nest_and_send(), InvalidArgument("etcdserver: too many operations in txn request"));
}

}  // namespace
}  // namespace keel::api_test
