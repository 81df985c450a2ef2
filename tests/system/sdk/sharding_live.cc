// Tests of ShardedKv with three real clusters. The suite passes their addresses in KEEL_CLUSTERS,
// separated by spaces, and kills members of the first one meanwhile.
#include <gtest/gtest.h>

#include <atomic>
#include <boost/asio/use_future.hpp>
#include <cstdlib>
#include <future>
#include <map>
#include <sstream>
#include <string>
#include <thread>
#include <vector>

#include "base/prng.h"
#include "client/cpp/core/shard_layout.h"
#include "keel/keel.h"

namespace keel::client {
namespace {

std::vector<std::string> EndpointsOfCluster(int number) {
  const char* const given = std::getenv("KEEL_CLUSTERS");
  std::istringstream clusters(given == nullptr ? "" : given);
  std::string cluster;
  for (int i = 0; i <= number; ++i) clusters >> cluster;
  std::istringstream list(cluster);
  std::vector<std::string> endpoints;
  for (std::string each; std::getline(list, each, ',');) endpoints.push_back(each);
  return endpoints;
}

// A program with its own connections and its own copy of the map.
struct Program {
  explicit Program(const std::string& round = "", decltype(Options::credentials) on_call = {})
      : home(OptionsOf("", on_call)),
        shards(&home, OptionsOf(testing::UnitTest::GetInstance()->current_test_info()->name() +
                                    round + "/",
                                on_call)) {}
  static Options OptionsOf(std::string prefix, decltype(Options::credentials) on_call) {
    return {.endpoints = EndpointsOfCluster(0),
            .prefix = std::move(prefix),
            .timeout = std::chrono::minutes(10),
            .credentials = std::move(on_call)};
  }
  [[nodiscard]] std::map<std::string, std::string> Read(const std::string& group) const {
    std::map<std::string, std::string> values;
    const Result<GetResult> found = kv.Get({.range = KeyRange::Prefix(group + "/")});
    for (const KeyValue& each : found.value().kvs) values[each.key] = each.value;
    return values;
  }
  [[nodiscard]] std::vector<uint64_t> KeysByCluster() const {
    std::vector<uint64_t> keys;
    const Result<std::vector<Shards::Shard>> list = shards.List();
    for (const Shards::Shard& shard : list.value()) keys.push_back(shard.keys);
    return keys;
  }

  Client home;
  Shards shards;
  ShardedKv kv{&shards};
};

bool StopAtOnce(const Shards::Progress& /*progress*/) { return false; }

// Returns a group in the first slot that moves to cluster 1.
std::string FirstGroupToMove() {
  shard::Slot first(0);
  while (shard::OwnerOf(first, 2) != 1) first = shard::Slot(first.value() + 1);
  for (int i = 0;; ++i) {
    std::string group = "user" + std::to_string(i);
    if (*shard::SlotOf(KeyRange::One(group)) == first) return group;
  }
}

TEST(Sharding, RefusesRequestsThatCannotStayInOneCluster) {
  const Program program;
  const auto code = [&](Txn txn) { return program.kv.Commit(std::move(txn)).status().code(); };
  EXPECT_EQ(code(Txn().If(Missing("ann/1")).Then(PutRequest{.key = "ann"})), Code::kOk);
  for (const Txn& txn :
       {Txn(), Txn().If(Missing("ann/1")).Else(Txn().Then(PutRequest{.key = "bob/1"})),
        Txn().Then(PutRequest{.key = "ann/1", .lease = LeaseId(1)}), Txn().Then(PutRequest{}),
        Txn().Then(GetRequest{.range = KeyRange::Prefix("ann")}),
        Txn().Then(GetRequest{.range = KeyRange::All()}),
        Txn().Then(InsertRequest{.table = "ann/orders", .value = "{}"}),
        Txn().Then(DeleteRequest{.range = KeyRange::From("ann/")})}) {
    EXPECT_EQ(code(txn), Code::kInvalidArgument);
  }
}

TEST(Sharding, CountersAndDeadlinesMoveWithTheirGroup) {
  const Program program;
  const std::string group = FirstGroupToMove();
  const auto append = [&](Transaction& txn) {
    txn.Put(group + "/row", 7, {.ttl = std::chrono::hours(10)});
    txn.Add(group + "/visits", 1);
    return txn.Add(group + "/sold", 1, {.max = 2});
  };
  const auto deadline = [&] {
    return program.kv.Get(group + "/row").value().value().expires_at_ms;
  };
  EXPECT_EQ(Transact(program.kv, append).value().value(), 1);
  const uint64_t before_ms = deadline();
  EXPECT_EQ(program.shards.Add(EndpointsOfCluster(1), StopAtOnce).status().code(),
            Code::kCancelled);
  EXPECT_EQ(program.KeysByCluster(), (std::vector<uint64_t>{0, 3}));
  EXPECT_NE(before_ms, 0U);
  EXPECT_EQ(deadline(), before_ms);
  EXPECT_EQ(Transact(program.kv, append).value().value(), 2);
  EXPECT_TRUE(IsOutOfBounds(Transact(program.kv, append).status(), group + "/sold"));
}

TEST(Sharding, RefusesClustersInWhichKeysWouldBeLost) {
  const Program program;
  EXPECT_EQ(program.shards.Add(EndpointsOfCluster(0)).status().code(), Code::kAlreadyExists);
  EXPECT_EQ(program.shards.Add(EndpointsOfCluster(1), StopAtOnce).status().code(),
            Code::kCancelled);
  EXPECT_FALSE(program.shards.List()->back().is_complete);
  EXPECT_EQ(program.shards.Add(EndpointsOfCluster(2)).status().code(), Code::kFailedPrecondition);

  const Client used({.endpoints = EndpointsOfCluster(2)});
  ASSERT_TRUE(Kv(&used).Put("RefusesClustersInWhichKeysWouldBeLost2/data/00/a", "1").ok());
  EXPECT_EQ(Program("2").shards.Add(EndpointsOfCluster(2)).status().code(),
            Code::kFailedPrecondition);
}

TEST(Sharding, ARevisionFromBeforeAMoveMatchesNothingAfterIt) {
  const Program program;
  const std::string key = FirstGroupToMove() + "/a";
  const Revision before = program.kv.Put(key, "1")->header.revision;
  auto change = program.kv.AwaitChange({.range = KeyRange::One(key + "/none"), .after = before},
                                       boost::asio::use_future);
  ASSERT_FALSE(Program().shards.Add(EndpointsOfCluster(1), StopAtOnce).ok());
  EXPECT_TRUE(*change.get());

  const KeyValue moved = **program.kv.Get(key);
  EXPECT_EQ(moved.key, key);
  EXPECT_GT(moved.mod_revision, before);
  const auto holds = [&](Compare compare) {
    return program.kv.Commit(Txn().If(compare))->succeeded;
  };
  const Revision same_number = shard::Place{.cluster = 1}.ToStored(moved.mod_revision);
  EXPECT_FALSE(holds(ModRevisionOf(key) == same_number));
  EXPECT_TRUE(holds(ModRevisionOf(key) > before));
  EXPECT_TRUE(holds(ModRevisionOf(key) == moved.mod_revision));
  EXPECT_EQ(program.kv.Get({.range = KeyRange::One(key), .revision = before}).status().code(),
            Code::kOutOfRange);
}

TEST(Sharding, ThePrefixOfTheHomeClientAppliesInAllClusters) {
  const Client home({.endpoints = EndpointsOfCluster(0),
                     .prefix = "ThePrefixOfTheHomeClient",
                     .timeout = std::chrono::minutes(10)});
  const Shards shards(&home, {.prefix = "AppliesInAllClusters/"});
  const std::string key = FirstGroupToMove() + "/a";
  ASSERT_TRUE(ShardedKv(&shards).Put(key, "1").ok());
  ASSERT_FALSE(Program().shards.Add(EndpointsOfCluster(1), StopAtOnce).ok());
  EXPECT_TRUE(ShardedKv(&shards).Get(key)->has_value());
}

TEST(Sharding, AWaitEndsWithAChangeATimeoutOrItsShards) {
  const Client home({.endpoints = EndpointsOfCluster(0), .timeout = std::chrono::minutes(10)});
  auto shards = std::make_unique<Shards>(&home, Options{.prefix = "waits/"});
  const ShardedKv kv(shards.get());
  ChangeRequest request{.range = KeyRange::One("ann/1"),
                        .after = kv.Put("ann/1", "1")->header.revision};
  EXPECT_FALSE(*ShardedKv(shards.get(), Milliseconds(50)).AwaitChange(request));
  auto change = kv.AwaitChange(request, boost::asio::use_future);
  request.after = kv.Delete("ann/1")->header.revision;
  EXPECT_TRUE(*change.get());
  change = kv.AwaitChange(request, boost::asio::use_future);
  shards.reset();
  EXPECT_EQ(change.get().status().code(), Code::kCancelled);
}

// Changes the keys of its own groups, and compares every read with what it has written.
class Writer {
 public:
  explicit Writer(uint64_t number) : number_(number), prng_(number) {}

  void Step() {
    // Half of the writes go to one group, so that some meet its move.
    const std::string group =
        std::to_string(number_) + "-" + std::to_string(prng_.OneIn(2) ? 0 : prng_.Below(200));
    const std::string key = group + "/" + std::to_string(prng_.Below(20));
    if (prng_.OneIn(4)) {
      ASSERT_EQ(program_.kv.Delete(key)->deleted, groups_[group].erase(key));
    } else {
      groups_[group][key] = std::to_string(prng_.Next()) + std::string(1000, 'v');
      ASSERT_TRUE(program_.kv.Put(key, groups_[group][key]).ok());
    }
    ASSERT_EQ(program_.Read(group), groups_[group]);
  }
  // Returns the number of keys.
  [[nodiscard]] uint64_t CheckAll(const Program& reader) const {
    uint64_t keys = 0;
    for (const auto& [group, values] : groups_) {
      EXPECT_EQ(reader.Read(group), values);
      keys += values.size();
    }
    return keys;
  }

 private:
  const uint64_t number_;
  Prng prng_;
  const Program program_;
  std::map<std::string, std::map<std::string, std::string>> groups_;
};

TEST(Sharding, AddingClustersLosesNoWrite) {
  std::vector<std::unique_ptr<Writer>> writers;
  std::vector<std::thread> threads;
  std::atomic<bool> is_done = false;
  for (uint64_t i = 1; i <= 3; ++i) {
    Writer* writer = writers.emplace_back(std::make_unique<Writer>(i)).get();
    threads.emplace_back([writer, &is_done] {
      for (int steps = 0; steps < 300 || !is_done; ++steps) writer->Step();
    });
  }
  for (const int cluster : {1, 2}) {
    const Status status = Program().shards.Add(EndpointsOfCluster(cluster)).status();
    EXPECT_TRUE(status.ok()) << status;
  }
  is_done = true;
  for (std::thread& thread : threads) thread.join();

  const Program reader;
  uint64_t keys = 0;
  for (const auto& writer : writers) keys += writer->CheckAll(reader);
  const std::vector<uint64_t> stored = reader.KeysByCluster();
  EXPECT_EQ(stored.at(0) + stored.at(1) + stored.at(2), keys);
  for (const uint64_t share : stored) EXPECT_GT(share, keys / 6);
}

TEST(Sharding, ANewClusterTakesOnlyItsShare) {
  for (size_t clusters = 1; clusters < 8; ++clusters) {
    size_t moved = 0;
    for (size_t number = 0; number < shard::kSlots; ++number) {
      const size_t owner = shard::OwnerOf(shard::Slot(number), clusters + 1);
      if (owner == shard::OwnerOf(shard::Slot(number), clusters)) continue;
      EXPECT_EQ(owner, clusters);
      ++moved;
    }
    const double share = static_cast<double>(shard::kSlots) / static_cast<double>(clusters + 1);
    EXPECT_NEAR(static_cast<double>(moved), share, share / 3);
  }
}

// Pauses a mover before its call number `pause_at`. Meanwhile the keys change, and perhaps another
// mover does the work. Returns false if the mover made fewer calls.
bool PauseAMover(int pause_at, bool is_overtaken) {
  const std::string round = std::to_string(pause_at) + (is_overtaken ? "overtaken" : "");
  const Program user(round);
  const std::string group = FirstGroupToMove();
  for (const char* key : {"/changed", "/deleted", "/kept"}) {
    EXPECT_TRUE(user.kv.Put(group + key, "old").ok());
  }
  std::atomic<int> calls = 0;
  std::atomic<bool> has_ended = false;
  std::promise<void> resume;
  std::thread mover([&, resumed = resume.get_future().share()] {
    const Program paused(round, [&] {
      if (++calls >= pause_at) resumed.wait();
      return std::vector<std::pair<std::string, std::string>>();
    });
    (void)paused.shards.Add(EndpointsOfCluster(1), StopAtOnce);
    has_ended = true;
  });
  while (calls < pause_at && !has_ended) std::this_thread::sleep_for(Milliseconds(1));
  const bool was_paused = !has_ended;

  if (is_overtaken) (void)user.shards.Add(EndpointsOfCluster(1), StopAtOnce);
  EXPECT_TRUE(user.kv.Put(group + "/changed", "new").ok());
  EXPECT_TRUE(user.kv.Put(group + "/added", "new").ok());
  EXPECT_TRUE(user.kv.Delete(group + "/deleted").ok());
  resume.set_value();
  mover.join();
  const std::map<std::string, std::string> expected{
      {group + "/added", "new"}, {group + "/changed", "new"}, {group + "/kept", "old"}};
  EXPECT_EQ(user.Read(group), expected) << round;
  EXPECT_EQ(user.KeysByCluster(), (std::vector<uint64_t>{0, 3})) << round;
  return was_paused;
}

TEST(Sharding, AMoverThatPausesAtAnyStepLosesNoWrite) {
  std::future<void> overtaken = std::async(std::launch::async, [] {
    for (int pause_at = 1; PauseAMover(pause_at, true);) ++pause_at;
  });
  int pause_at = 1;
  while (PauseAMover(pause_at, false)) ++pause_at;
  EXPECT_GT(pause_at, 10);
}

}  // namespace
}  // namespace keel::client
