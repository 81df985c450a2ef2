#include "keel/cache.h"

#include <algorithm>
#include <atomic>
#include <unordered_map>

#include "base/mutex.h"
#include "client/cpp/core/dispatcher.h"
#include "keel/kv.h"
#include "keel/watch.h"

namespace keel {

// The callbacks hold it weakly, so that the watch ends with the Cache.
class Cache::State : public std::enable_shared_from_this<State> {
 public:
  State(Kv kv, size_t values_max) : kv_(std::move(kv)), values_max_(values_max) {}

  [[nodiscard]] Dispatcher* core() const { return kv_.view().core; }
  [[nodiscard]] uint64_t hits() const { return hits_; }
  [[nodiscard]] uint64_t misses() const { return misses_; }

  [[nodiscard]] std::optional<std::string> Find(const std::string& key) {
    // No watch keeps the values of a forked child current.
    if (core()->process().IsForked()) return std::nullopt;
    const MutexLock lock(&mutex_);
    const auto found = values_.find(key);
    ++(found == values_.end() ? misses_ : hits_);
    if (found == values_.end()) return std::nullopt;
    return found->second;
  }

  Operation StartRead(const std::string& key, Done<Stored> done) {
    return kv_.StartGet(
        GetRequest(KeyRange::One(key)),
        [weak = weak_from_this(), done = std::move(done)](Result<GetResult> got) mutable {
          if (!got.ok()) return done(got.status());
          if (got->kvs.empty()) return done(std::optional<std::string>());
          if (const auto self = weak.lock()) self->OnRead(*got);
          done(std::optional<std::string>(std::move(got->kvs[0].value)));
        });
  }

 private:
  // ---- the I/O thread ----

  void OnRead(const GetResult& got) {
    if (watched_.IsNone()) {
      watched_ = got.header.revision;
      watcher_.emplace(kv_,
                       WatchRequest{.range = KeyRange::All(),
                                    .start = watched_.Next(),
                                    .cluster_id = got.header.cluster_id},
                       [weak = weak_from_this()](const Result<WatchBatch>& batch) {
                         if (const auto self = weak.lock()) self->OnBatch(batch);
                       });
    }
    // If the watch is past the read, it may already have reported a change of this key.
    if (watched_.IsNone() || watched_ > got.header.revision || values_max_ == 0) return;
    const MutexLock lock(&mutex_);
    if (values_.size() >= values_max_) values_.erase(values_.begin());
    values_[got.kvs[0].key] = got.kvs[0].value;
  }

  void OnBatch(const Result<WatchBatch>& batch) {
    const MutexLock lock(&mutex_);
    if (!batch.ok()) {
      // Changes may be lost. The next read begins a new watch.
      values_.clear();
      watched_ = Revision();
      return;
    }
    for (const Event& event : batch->events) {
      values_.erase(event.kv.key);
      watched_ = std::max(watched_, event.kv.mod_revision);
    }
  }

  const Kv kv_;
  const size_t values_max_;
  std::atomic<uint64_t> hits_ = 0;
  std::atomic<uint64_t> misses_ = 0;
  ForkSafeMutex mutex_;
  std::unordered_map<std::string, std::string> values_ KEEL_GUARDED_BY(mutex_);
  // The watch will report all changes after this revision; none while there is no watch.
  Revision watched_;
  std::optional<Watcher> watcher_;
};

Cache::Cache(const Kv& kv, size_t values_max) : state_(std::make_shared<State>(kv, values_max)) {}

uint64_t Cache::hits() const { return state_->hits(); }
uint64_t Cache::misses() const { return state_->misses(); }
const Dispatcher* Cache::core() const { return state_->core(); }

Cache::Stored Cache::GetStored(const std::string& key) const {
  if (std::optional<std::string> value = state_->Find(key)) return value;
  return internal::Await<Stored>(
      *state_->core(), [&](Done<Stored> done) { state_->StartRead(key, std::move(done)); });
}

Operation Cache::StartGet(const std::shared_ptr<State>& state, const std::string& key,
                          Done<Stored> done) {
  std::optional<std::string> value = state->Find(key);
  if (!value.has_value()) return state->StartRead(key, std::move(done));
  // A handler must not run inside the call that starts its operation.
  state->core()->executor().Post(
      [done = std::move(done), value = std::move(value)]() mutable { done(std::move(value)); });
  return {};
}

}  // namespace keel
