// Sends each operation to the cluster of its slot, inside a transaction that checks the slot's gate
// (client/cpp/core/shard_layout.h). A client with an old map therefore cannot use the wrong
// cluster: it finds the gate closed, and follows it to the new one.
#include "keel/sharded_kv.h"

#include <algorithm>
#include <array>
#include <boost/asio/post.hpp>
#include <boost/asio/steady_timer.hpp>
#include <chrono>
#include <set>
#include <variant>

#include "base/check.h"
#include "base/numbers.h"
#include "client/cpp/core/convert.h"
#include "client/cpp/core/dispatcher.h"
#include "client/cpp/core/home_cluster.h"
#include "client/cpp/core/shard_layout.h"
#include "keel/watch.h"

namespace keel::client {

class ShardCall;

// The state that all operations share. Only the I/O thread of the home client changes it.
class ShardRouter {
 public:
  ShardRouter(const Client* home_client, Options other_options)
      : home(home_client), executor(home->get_executor()), options(std::move(other_options)) {}

  void Adopt(const shard::Map& map) {
    for (size_t cluster = others.size() + 1; cluster < map.clusters.size(); ++cluster) {
      others.push_back(shard::Connect(home, options, map.clusters[cluster]));
    }
    for (size_t slot = 0; slot < shard::kSlots; ++slot) {
      const size_t owner = shard::OwnerOf(shard::Slot(slot), map.complete_clusters());
      owners[slot] = std::max(owners[slot], owner);
    }
    has_map = true;
  }
  [[nodiscard]] bool Knows(size_t cluster) const { return has_map && cluster <= others.size(); }
  [[nodiscard]] const Client* ClientOf(size_t cluster) const {
    return cluster == 0 ? home : others[cluster - 1].get();
  }

  const Client* const home;
  const boost::asio::any_io_executor executor;
  const Options options;
  bool has_map = false;
  std::vector<std::unique_ptr<Client>> others;
  std::array<size_t, shard::kSlots> owners{};
  std::set<std::shared_ptr<ShardCall>> calls;
};

// One running operation, which the router owns. It runs on the I/O thread of the home client.
class ShardCall : public Cancellable, public std::enable_shared_from_this<ShardCall> {
 public:
  ShardCall(std::shared_ptr<ShardRouter> router, Milliseconds timeout)
      : router_(std::move(router)), timeout_(timeout) {}

  Operation Start() {
    boost::asio::post(router_->executor, [self = shared_from_this()] {
      self->router_->calls.insert(self);
      self->Step();
    });
    return {.instead = shared_from_this()};
  }
  void CancelOperation() override {
    boost::asio::post(router_->executor, [self = shared_from_this()] { self->CancelNow(); });
  }
  void CancelNow() {
    if (is_finished_) return;
    running_.Cancel();
    Fail(Cancelled("the operation was cancelled"));
  }

 protected:
  virtual void Step() = 0;
  virtual void Fail(Status status) = 0;

  template <class Answer>
  void Finish(Done<Result<Answer>>* done, Result<Answer> answer) {
    is_finished_ = true;
    timer_.reset();
    router_->calls.erase(shared_from_this());
    (*done)(std::move(answer));
  }

  // Returns a callback for any thread, which runs `handle` on ours unless the call has finished.
  template <class Handle>
  auto Bind(Handle handle) {
    return [self = shared_from_this(), handle](auto answer) {
      boost::asio::post(self->router_->executor,
                        [self, handle, answer = std::move(answer)]() mutable {
                          if (!self->is_finished_) handle(std::move(answer));
                        });
    };
  }

  template <class Handle>
  void After(Milliseconds delay, Handle handle) {
    timer_.emplace(router_->executor, ClampDuration(delay));
    timer_->async_wait(Bind([handle](boost::system::error_code /*error*/) { handle(); }));
  }

  // Reads the map, which must contain `cluster`, and continues with Step().
  void LoadMap(size_t cluster) {
    running_ = KvOf(0).StartGet(
        shard::kMapKey, Bind([this, cluster](Result<std::optional<KeyValue>> stored) {
          if (!stored.ok()) return Fail(stored.status());
          const Result<shard::Map> map = shard::Map::Decode(*stored);
          if (!map.ok()) return Fail(map.status());
          router_->Adopt(*map);
          if (router_->Knows(cluster)) return Step();
          Fail(FailedPrecondition("the map of the shards has no cluster " +
                                  std::to_string(cluster) +
                                  ": were all clusters restored to the same moment?"));
        }));
  }

  [[nodiscard]] bool HasTimeout() const { return timeout_.count() != 0; }
  [[nodiscard]] Milliseconds TimeLeft() const {
    return timeout_ - std::chrono::floor<Milliseconds>(std::chrono::steady_clock::now() - began_);
  }
  [[nodiscard]] Kv KvOf(size_t cluster) const {
    const Milliseconds timeout = HasTimeout() ? std::max(TimeLeft(), Milliseconds(1)) : timeout_;
    return Kv(router_->ClientOf(cluster), {.prefix = router_->options.prefix, .timeout = timeout});
  }

  const std::shared_ptr<ShardRouter> router_;
  Operation running_;

 private:
  const Milliseconds timeout_;
  const std::chrono::steady_clock::time_point began_ = std::chrono::steady_clock::now();
  std::optional<boost::asio::steady_timer> timer_;
  bool is_finished_ = false;
};

namespace {

constexpr Milliseconds kFrozenRetryDelay{10};

class ShardCommit final : public ShardCall {
 public:
  ShardCommit(std::shared_ptr<ShardRouter> router, Milliseconds timeout, Txn txn,
              Done<Result<TxnResult>> done)
      : ShardCall(std::move(router), timeout), txn_(std::move(txn)), done_(std::move(done)) {}

 private:
  void Step() override {
    const Result<shard::Slot> slot = shard::SlotOf(txn_);
    if (!slot.ok()) return Fail(slot.status());
    const shard::Place place{.slot = *slot, .cluster = router_->owners[slot->value()]};
    if (!router_->Knows(place.cluster)) return LoadMap(place.cluster);
    Result<Txn> stored = place.ToStored(txn_);
    if (!stored.ok()) return Fail(stored.status());
    const std::string gate = shard::GateKey(*slot);
    running_ = KvOf(place.cluster)
                   .StartCommit(Txn()
                                    .If(Missing(gate))
                                    .Then(std::move(*stored))
                                    .Else(GetRequest{.range = KeyRange::One(gate)}),
                                Bind([this, place](Result<TxnResult> result) {
                                  OnReply(place, std::move(result));
                                }));
  }

  void OnReply(const shard::Place& place, Result<TxnResult> result) {
    if (!result.ok()) return Fail(WithoutKeyPrefix(shard::DataPrefix(place.slot), result.status()));
    const std::vector<KeyValue>& gate = result->Get(0).kvs;
    if (!gate.empty()) return FollowGate(place, gate[0].value);
    place.ToUser(&*result);
    auto* const inner =
        result->answers.empty() ? nullptr : std::get_if<TxnResult>(&result->answers.front());
    if (inner == nullptr) return Fail(MissingAnswerError());
    Finish<TxnResult>(&done_, std::move(*inner));
  }

  void FollowGate(const shard::Place& place, const std::string& gate) {
    if (HasTimeout() && TimeLeft() <= kFrozenRetryDelay) {
      return Fail(DeadlineExceeded("the keys are moving to another cluster: try again"));
    }
    if (gate.empty()) return After(kFrozenRetryDelay, [this] { Step(); });
    const size_t target = ParseNumber<size_t>(gate).value_or(0);
    if (target <= place.cluster) {
      return Fail(DataLoss("the key " + shard::GateKey(place.slot) + " is damaged: '" + gate +
                           "' is not the number of a later cluster"));
    }
    size_t& owner = router_->owners[place.slot.value()];
    owner = std::max(owner, target);
    Step();
  }

  void Fail(Status status) override { Finish<TxnResult>(&done_, std::move(status)); }

  const Txn txn_;
  Done<Result<TxnResult>> done_;
};

// Watches the range in the cluster from which it was read, and also the gate, because the slot may
// move away.
class ShardWait final : public ShardCall {
 public:
  ShardWait(std::shared_ptr<ShardRouter> router, Milliseconds timeout, ChangeRequest request,
            Done<Result<bool>> done)
      : ShardCall(std::move(router), timeout),
        request_(std::move(request)),
        done_(std::move(done)) {}

 private:
  void Step() override {
    const Result<shard::Slot> slot = shard::SlotOf(request_.range);
    if (!slot.ok()) return Fail(slot.status());
    if (request_.after.IsNone()) {
      return Fail(InvalidArgument("`after` is not set: read the range, and pass that revision"));
    }
    const shard::Place place{.slot = *slot, .cluster = shard::ClusterOf(request_.after)};
    if (!router_->Knows(place.cluster)) return LoadMap(place.cluster);
    for (const KeyRange& range :
         {place.ToStored(request_.range), KeyRange::One(shard::GateKey(*slot))}) {
      watchers_.push_back(std::make_unique<Watcher>(
          router_->ClientOf(place.cluster),
          WatchRequest{.range = range, .start = place.ToStored(request_.after).Next()},
          ViewOptions{.prefix = router_->options.prefix}, Bind([this](Result<WatchBatch> batch) {
            if (batch.ok() || NeedsNewRead(batch.status())) return End(true);
            Fail(batch.status());
          })));
    }
    if (HasTimeout()) After(TimeLeft(), [this] { End(false); });
  }

  void End(Result<bool> answer) {
    watchers_.clear();
    Finish<bool>(&done_, std::move(answer));
  }
  void Fail(Status status) override { End(std::move(status)); }

  const ChangeRequest request_;
  Done<Result<bool>> done_;
  std::vector<std::unique_ptr<Watcher>> watchers_;
};

}  // namespace

Shards::Shards(const Client* home, Options options)
    : home_(home),
      options_(std::move(options)),
      router_(std::make_shared<ShardRouter>(home, options_)) {}

Shards::~Shards() {
  using Clients = std::vector<std::unique_ptr<Client>>;
  // The clients are destroyed here, because their destructors wait for their threads.
  const auto clients =
      internal::Await<Result<Clients>>(*home_->core(), [this](Done<Result<Clients>> done) {
        boost::asio::post(router_->executor, [router = router_, done = std::move(done)]() mutable {
          while (!router->calls.empty()) std::shared_ptr(*router->calls.begin())->CancelNow();
          done(std::move(router->others));
        });
      });
  KEEL_CHECK(clients.ok()) << "Shards must not be destroyed on an I/O thread";
}

Operation ShardedKv::StartCommit(Txn request, Done<Result<TxnResult>> done) const {
  return std::make_shared<ShardCommit>(router_, view_.timeout, std::move(request), std::move(done))
      ->Start();
}

Operation ShardedKv::StartAwaitChange(ChangeRequest request, Done<Result<bool>> done) const {
  return std::make_shared<ShardWait>(router_, view_.timeout, std::move(request), std::move(done))
      ->Start();
}

Operation ShardedKv::StartGet(GetRequest request, Done<Result<GetResult>> done) const {
  return StartCommit(Txn().Then(std::move(request)), WithFirstAnswer(std::move(done)));
}

Operation ShardedKv::StartPut(PutRequest request, Done<Result<PutResult>> done) const {
  return StartCommit(Txn().Then(std::move(request)), WithFirstAnswer(std::move(done)));
}

Operation ShardedKv::StartDelete(DeleteRequest request, Done<Result<DeleteResult>> done) const {
  return StartCommit(Txn().Then(std::move(request)), WithFirstAnswer(std::move(done)));
}

Operation ShardedKv::StartAdd(AddRequest request, Done<Result<AddResult>> done) const {
  return StartCommit(Txn().Then(std::move(request)), WithFirstAnswer(std::move(done)));
}

Operation ShardedKv::StartGet(std::string key, Done<Result<std::optional<KeyValue>>> done) const {
  return StartGet(GetRequest{.range = KeyRange::One(std::move(key))},
                  [done = std::move(done)](Result<GetResult> answer) mutable {
                    if (!answer.ok()) return done(answer.status());
                    if (answer->kvs.empty()) return done(std::nullopt);
                    done(std::move(answer->kvs.front()));
                  });
}

Operation ShardedKv::StartDelete(std::string key, Done<Result<DeleteResult>> done) const {
  return StartDelete(DeleteRequest{.range = KeyRange::One(std::move(key))}, std::move(done));
}

}  // namespace keel::client
