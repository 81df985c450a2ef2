// Destroys watchers, leases, locks and clients in random order while their callbacks run.
//
// The test is meant for builds with the thread or address sanitizer. Each callback writes to memory
// that is freed right after its object's destructor, so the sanitizer reports a callback that runs
// too late.
#include <gtest/gtest.h>

#include <atomic>
#include <functional>
#include <future>
#include <memory>
#include <optional>
#include <string>
#include <thread>
#include <utility>
#include <vector>

#include "api/etcdserverpb/kv.pb.h"
#include "api/etcdserverpb/lease.pb.h"
#include "api/etcdserverpb/watch.pb.h"
#include "base/prng.h"
#include "client/cpp/core/dispatcher.h"
#include "keel/kv.h"
#include "keel/lease.h"
#include "keel/lock.h"
#include "keel/watch.h"
#include "tests/unit/client/cpp/fake_members.h"

namespace keel {
namespace {

constexpr uint64_t kThreads = 4;
constexpr uint64_t kClientsOfAThread = 60;
constexpr uint64_t kObjectsOfAClient = 12;
constexpr uint64_t kRevision = 5;

template <class Message>
FakeMembers::Answer Say(const Message& message) {
  return {.message = message.SerializeAsString()};
}

// Sends puts without waiting for the reader, and then breaks the connection.
class EndlessWatch final : public net::CallHandler {
 public:
  explicit EndlessWatch(net::ServerCall call) : call_(call) {}
  net::Flow OnMessage(std::string_view /*message*/) override {
    etcdserverpb::WatchResponse created;
    created.mutable_header()->set_revision(kRevision);
    created.set_created(true);
    (void)call_.Write(Payload::Of(created.SerializeAsString()));
    for (int64_t revision = kRevision + 1; revision < 30; ++revision) {
      etcdserverpb::WatchResponse put;
      put.mutable_header()->set_revision(revision);
      put.add_events()->mutable_kv()->set_mod_revision(revision);
      (void)call_.Write(Payload::Of(put.SerializeAsString()));
    }
    call_.Finish(Unavailable("the connection broke"));
    return net::Flow::kMore;
  }
  void OnHalfClose() override {}

 private:
  const net::ServerCall call_;
};

// Gives the lock to every client at once.
FakeMembers::Answer ServeLockQueue(const ReceivedRequest& received) {
  etcdserverpb::TxnRequest request;
  EXPECT_TRUE(request.ParseFromString(received.message));
  etcdserverpb::TxnResponse response;
  response.mutable_header()->set_revision(kRevision);
  response.set_succeeded(true);
  for (const auto& operation : request.success()) {
    auto* const answer = response.add_responses();
    if (operation.has_request_put()) {
      answer->mutable_response_put();
    } else if (answer->mutable_response_range(); operation.request_range().range_end().empty()) {
      answer->mutable_response_range()->add_kvs()->set_create_revision(kRevision);
    }
  }
  return Say(response);
}

void ServeAll(FakeMembers* members) {
  members->ServeStream("/etcdserverpb.Watch/Watch",
                       [](net::ServerCall call, const net::CallContext& /*context*/) {
                         return std::make_unique<EndlessWatch>(call);
                       });
  members->Serve("/etcdserverpb.Lease/LeaseGrant", [](const ReceivedRequest& /*received*/) {
    etcdserverpb::LeaseGrantResponse response;
    response.set_id(7);
    response.set_ttl(60);
    return Say(response);
  });
  // Every second renewal reports that the lease has expired.
  members->Serve("/etcdserverpb.Lease/LeaseKeepAlive",
                 [requests = 0](const ReceivedRequest& /*received*/) mutable {
                   etcdserverpb::LeaseKeepAliveResponse response;
                   response.set_ttl(++requests % 2 == 0 ? 60 : 0);
                   return Say(response);
                 });
  members->Serve("/etcdserverpb.Lease/LeaseRevoke", [](const ReceivedRequest& /*received*/) {
    return Say(etcdserverpb::LeaseRevokeResponse());
  });
  members->Serve("/v3lockpb.Lock/Unlock",
                 [](const ReceivedRequest& /*received*/) { return FakeMembers::Answer(); });
  members->Serve("/etcdserverpb.KV/Txn", ServeLockQueue);
  members->Serve("/etcdserverpb.KV/Put", [](const ReceivedRequest& /*received*/) {
    return Say(etcdserverpb::PutResponse());
  });
}

// An object whose callback writes to memory that is freed right after the object.
class Counted {
 public:
  Counted(const Client* client, Prng* prng) {
    const auto count = [calls = calls_.get()](const auto& /*result*/) {
      calls->began = true;
      // Let other threads run in the middle of the callback.
      for (int i = 0; i < 2; ++i) std::this_thread::yield();
      ++calls->ended;
    };
    switch (prng->Below(4)) {
      case 0:
        watcher_ =
            std::make_unique<Watcher>(*client, WatchRequest{.range = KeyRange::All()}, count);
        break;
      case 1:
        lease_ = Lease::Keep(*client, LeaseId(7));
        lease_->OnLost(count);
        break;
      case 2: {
        Result<Lease> lease = Lease::Grant(*client);
        EXPECT_TRUE(lease.ok()) << lease.status();
        lease->OnLost(count);
        lease_ = std::move(*lease);
        break;
      }
      default: {
        Result<Lock> lock = Lock::Acquire(*client, "door");
        // The lock may fail because its lease has already expired.
        if (lock.ok()) lock->OnLost(count);
        if (lock.ok()) lock_ = std::move(*lock);
      }
    }
  }

  // Waits until a watcher's callback has begun; other callbacks may never run.
  void AwaitCall() const {
    while (watcher_ != nullptr && !calls_->began) std::this_thread::yield();
  }

 private:
  struct Calls {
    std::atomic<bool> began = false;
    uint64_t ended = 0;
  };

  const std::unique_ptr<Calls> calls_ = std::make_unique<Calls>();
  std::unique_ptr<Watcher> watcher_;
  std::optional<Lease> lease_;
  std::optional<Lock> lock_;
};

void UseAndDestroy(FakeMembers* members, uint64_t seed) {
  Prng prng(seed);
  for (uint64_t i = 0; i < kClientsOfAThread; ++i) {
    const auto client = std::make_unique<Client>(members->ClientOptions());
    std::vector<std::unique_ptr<Counted>> objects;
    for (uint64_t made = 0; made < kObjectsOfAClient; ++made) {
      objects.push_back(std::make_unique<Counted>(client.get(), &prng));
      client->StartPut({"k", ""}, [](const Result<PutResult>& /*answer*/) {});
      // Destroy some objects here and some on the client's thread. The rest are destroyed with the
      // client.
      std::swap(objects.back(), objects[prng.Below(objects.size())]);
      if (prng.Chance(1, 3)) {
        objects.back()->AwaitCall();
        objects.pop_back();
      }
      if (objects.empty() || !prng.Chance(1, 3)) continue;
      client->core()->Post([last = std::move(objects.back())]() mutable { last.reset(); });
      objects.pop_back();
    }
  }
}

TEST(Stress, NoCallbackRunsAfterItsObjectIsDestroyed) {
  FakeMembers members(3);
  ServeAll(&members);
  std::vector<std::thread> threads;
  for (uint64_t i = 0; i < kThreads; ++i) {
    threads.emplace_back([&members, i] { UseAndDestroy(&members, i + 1); });
  }
  for (std::thread& thread : threads) thread.join();
}

}  // namespace
}  // namespace keel
