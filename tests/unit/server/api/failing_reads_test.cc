// Lets each read of the disk fail that a request of a client causes. The client must get that error
// or the right reply: never a part of it, and never an error that says something about the keys.
#include <gmock/gmock.h>
#include <gtest/gtest.h>

#include <functional>
#include <memory>
#include <optional>
#include <set>
#include <string>
#include <utility>

#include "tests/support/api/api_cluster.h"
#include "tests/support/kv/failing_engine.h"
#include "tests/support/kv/memory_engine.h"

namespace keel::api_test {
namespace {

class FailingReadsTest : public testing::TestWithParam<bool>, public node::EngineStorage {
 protected:
  FailingReadsTest() {
    Fetch("lease/grant", R"({"ID":1,"TTL":9000})");
    Fetch("lease/grant", R"({"ID":2,"TTL":9000})");
  }

  ApiCluster::Options OptionsOfCluster() {
    ApiCluster::Options options;
    options.node.key_cache_bytes_max = 0;
    options.on_environment = [this](SimMember*, node::Node::Environment* environment) {
      environment->states = this;
      roles_ = environment->roles;
    };
    return options;
  }
  Result<std::unique_ptr<kv::Engine>> OpenActive() override {
    auto engine = std::make_unique<kv::FailingEngine>(&memory_);
    engine_ = engine.get();
    return std::unique_ptr<kv::Engine>(std::move(engine));
  }
  Result<std::unique_ptr<kv::Engine>> OpenIncoming() override { return ActivateIncoming(); }
  Status ActivateIncoming() override { return Unimplemented("there are no other members"); }

  // Streams that never end have sent everything after a while.
  std::string Await(RecordingSink* sink) {
    cluster_.RunUntil([&] { return sink->is_done; }, 200'000);
    if (!sink->is_done) sink->events.on_gone();
    return sink->body;
  }
  std::string Fetch(const std::string& path, const std::string& body, net::Metadata headers = {}) {
    RecordingSink sink;
    gateway_.Post("/v3/" + path, body, &sink, "", std::move(headers));
    return Await(&sink);
  }
  // The node's own reads are spared, because their failure stops the member.
  void FailAfter(uint64_t count) {
    const auto is_for_client = [this] {
      return !roles_.apply->IsCurrent() && !roles_.pool->IsCurrent();
    };
    engine_->SetFault(
        kv::EngineFault{.after = count, .lasts = GetParam(), .applies = is_for_client});
  }
  // Calls attempt(count) until it makes fewer reads than that. Returns the replies without the
  // fault's error, which include the last one.
  std::set<std::string> Sweep(const std::function<std::string(uint64_t)>& attempt) {
    std::set<std::string> replies;
    for (uint64_t count = 0;; ++count) {
      const std::string reply = attempt(count);
      const bool has_failed = engine_->has_failed();
      engine_->SetFault(std::nullopt);
      if (reply.find(kv::FailingEngine::Failure().message()) == std::string::npos) {
        replies.insert(reply);
      }
      if (has_failed) continue;
      EXPECT_GT(count, 0u) << "the request has read nothing: " << reply;
      return replies;
    }
  }

  kv::MemoryEngine memory_;
  kv::FailingEngine* engine_ = nullptr;
  node::Roles roles_;
  ApiCluster cluster_{OptionsOfCluster()};
  Gateway gateway_ = cluster_.server(0).MakeGateway();
};

INSTANTIATE_TEST_SUITE_P(OnceOrForGood, FailingReadsTest, testing::Bool());

TEST_P(FailingReadsTest, ARequestFailsOrGetsItsUsualReply) {
  for (const char* key : {"a", "b", "b", "e/1", "e/2", "tree/a", "tree/b"}) {
    ASSERT_EQ(cluster_.Put(key, "1", {.lease = 1}).status, Status::Ok());
  }
  struct Request {
    std::string path;
    std::string body;
    std::string shows;
    bool wants_chunks = false;
  };
  const std::string keys = R"("key":"YQ==","range_end":"eg==")";  // from "a" to "z"
  for (const Request& request : {
           Request{"kv/range", R"({"key":"Yg==","revision":3})", R"("count":"1")"},
           {"kv/range", "{" + keys + "}", R"("count":"6")"},
           {"kv/range", "{" + keys + R"(,"sort_target":"MOD"})", R"("count":"6")"},
           {"kv/range", "{" + keys + R"(,"limit":1})", R"("count":"6")"},
           {"kv/rangestream", "{" + keys + "}", R"("count":"6")"},
           {"kv/txn",
            R"({"compare":[{)" + keys + R"(}],"failure":[{"request_range":{)" + keys + "}}]}",
            R"("count":"6")"},
           {"watch", R"({"create_request":{"start_revision":1,"prev_kv":true,)" + keys + "}}",
            "prev_kv"},
           {"lease/timetolive", R"({"ID":1,"keys":true})", "dHJlZS9i"},
           {"lease/leases", "{}", R"({"ID":"2"})"},
           {"election/leader", R"({"name":"ZQ=="})", "ZS8x"},  // "e" is led by "e/1"
           {"election/observe", R"({"name":"ZQ=="})", "ZS8x"},
           {"history/changes", "{" + keys + "}", "before"},
           {"history/revision", R"({"time_ms":1})", "revision"},
           {"maintenance/hashkv", "{}", "hash"},
           {"maintenance/snapshot", "{}", "blob"},
           {"maintenance/snapshot", "{}", "blob", true},
       }) {
    SCOPED_TRACE(request.path + " " + request.body);
    net::Metadata headers;
    if (request.wants_chunks) headers.Add({"grpc-metadata-keel-snapshot", "chunks"});
    const auto replies = Sweep([&](uint64_t count) {
      FailAfter(count);
      std::string reply = Fetch(request.path, request.body, headers);
      // The remaining time of a lease changes.
      if (const size_t at = reply.find(R"("TTL")"); at != std::string::npos) reply.erase(at, 12);
      return reply;
    });
    EXPECT_THAT(replies, testing::ElementsAre(testing::HasSubstr(request.shows)));
  }
}

// A client whose session seems to have expired gives up all locks of that lease.
TEST_P(FailingReadsTest, AFailedReadOfALockIsNotReportedAsAnExpiredLease) {
  const auto replies = Sweep([&](uint64_t count) {
    Fetch("lock/lock", R"({"name":"ZQ==","lease":1})");
    RecordingSink waiter;
    gateway_.Post("/v3/lock/lock", R"({"name":"ZQ==","lease":2})", &waiter);
    // These puts push the waiter's key out of the cache.
    for (int i = 0; i < 60; ++i) cluster_.Put("other" + std::to_string(i));
    EXPECT_FALSE(waiter.is_done);
    FailAfter(count);
    Fetch("lock/unlock", R"({"key":"ZS8x"})");
    const std::string reply = Await(&waiter);
    Fetch("lock/unlock", R"({"key":"ZS8y"})");
    return reply;
  });
  EXPECT_THAT(replies, testing::Each(testing::HasSubstr(R"("key":"ZS8y")")));
}

}  // namespace
}  // namespace keel::api_test
