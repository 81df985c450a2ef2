// Follows the instances of a service. docs/design/config_and_services.md has the rules for outages.
#include <algorithm>
#include <map>
#include <utility>

#include "client/cpp/core/dispatcher.h"
#include "client/cpp/live/cache_file.h"
#include "client/cpp/live/picker.h"
#include "client/cpp/live/snapshot.h"
#include "client/cpp/live/worker.h"
#include "keel/services.h"

namespace keel {

namespace {

constexpr Milliseconds kProbeInterval{3'000};
constexpr Milliseconds kProbeTimeout{2'000};
constexpr Milliseconds kStaleAfter{6'000};
// After an outage, the instances have this long to register again.
constexpr Milliseconds kRemovalDelay{15'000};

using InstanceMap = std::map<std::string, ServiceInstance>;

InstanceMap ParseInstances(const std::map<std::string, std::string>& values) {
  InstanceMap instances;
  for (const auto& [name, value] : values) {
    if (auto instance = ServiceInstance::Parse(value)) instances[name] = *std::move(instance);
  }
  return instances;
}

}  // namespace

// The worker's thread shares this with the owner, so that a callback may destroy its resolver.
class Resolver::State {
 public:
  State(const Client* client, const std::string& name, ResolveOptions options)
      : client_(client),
        prefix_(kServicesPrefix + name + "/"),
        options_(std::move(options)),
        cache_({.directory = options_.cache_directory,
                .kind = "service",
                .subject = client->view().prefix + name,
                .observer = ObserverOf(client->view())}) {}

  [[nodiscard]] Worker& worker() { return worker_; }
  [[nodiscard]] std::vector<ServiceInstance> instances() const {
    const MutexLock lock(&mutex_);
    return picker_.instances();
  }
  [[nodiscard]] std::optional<ServiceInstance> Pick(bool by_weight) {
    const MutexLock lock(&mutex_);
    return by_weight ? picker_.PickByWeight() : picker_.PickInTurn();
  }
  [[nodiscard]] bool is_stale() const {
    const MutexLock lock(&mutex_);
    return Clock::now() >= fresh_until_;
  }

  void Run() {
    Waiter& waiter = worker_.waiter();
    const Status started = Load();
    worker_.FinishStart(started);
    while (started.ok() && !waiter.is_stopped()) {
      const Status status = Refresh();
      if (waiter.is_stopped()) break;
      if (!status.ok()) OnFailure(status);
      if (Publish() && options_.on_change && !waiter.is_stopped()) {
        CallSafely(*client_, "the callback of the resolver for " + prefix_,
                   [this] { options_.on_change(instances()); });
      }
      if (!status.ok() || HasLostWatch()) {
        waiter.Pause(kPauseAfterFailure);
      } else {
        waiter.WaitUntil(Clock::now() < keep_until_ ? std::min(keep_until_, probe_due_)
                                                    : probe_due_);
      }
    }
    watcher_.reset();
  }

  void Close() {
    worker_.Stop();
    if (worker_.IsCurrent()) watcher_.reset();
    const MutexLock lock(&mutex_);
    fresh_until_ = {};
  }

 private:
  using Clock = Waiter::Clock;

  Status Load() {
    const std::optional<CacheFile::Entries> entries = cache_.Read();
    const Milliseconds timeout = ClampDuration(options_.start_timeout.value_or(kStartTimeout));
    Status status = IsOutageKnown(*client_) && entries.has_value()
                        ? KnownOutageError()
                        : RetryFor(*client_, timeout, &worker_.waiter(),
                                   [this](Milliseconds left) { return List(left); });
    // The cluster may only be slow, and without a cache there is nothing to gain from giving up.
    if (!entries && !options_.start_timeout && status.code() == Code::kDeadlineExceeded) {
      status = List(std::nullopt);
    }
    if (status.ok()) {
      Confirm();
      Publish();
      return {};
    }
    if (IsLastingFailure(status)) return status;
    if (!entries.has_value()) return status.WithContext("cannot list " + prefix_);
    Warn(client_->view(), "the list of " + prefix_ + " comes from the cache", status);
    std::vector<ServiceInstance> cached;
    for (auto& [address, instance] : ParseInstances(*entries))
      cached.push_back(std::move(instance));
    const MutexLock lock(&mutex_);
    picker_.Set(std::move(cached));
    return {};
  }

  // Makes sure that the cluster has a quorum, and that the watch continues a list of this cluster.
  Status Refresh() {
    const bool has_lost_watch = HasLostWatch();
    if (!is_stale() && !has_lost_watch && Clock::now() < probe_due_) return {};
    // A quick restore may show only as a compaction.
    const bool is_compacted = watcher_ && ErrorKindOf(watcher_->status()) == ErrorKind::kCompacted;
    KEEL_ASSIGN_OR_RETURN(const bool is_restored, Probe());
    const bool is_recovering = is_restored || is_compacted || is_stale();
    if (is_recovering || has_lost_watch) KEEL_RETURN_IF_ERROR(List(std::nullopt));
    if (is_recovering || is_stale()) keep_until_ = Clock::now() + kRemovalDelay;
    Confirm();
    return {};
  }

  // Returns whether the cluster has another id or a lower revision than before, as after a restore.
  Result<bool> Probe() {
    const Revision seen =
        watcher_ ? std::max(revision_, watcher_->arrived_before().Prev()) : revision_;
    const Kv kv = client_->WithTimeout(kProbeTimeout).WithReadMode(ReadMode::kLinearizable);
    KEEL_ASSIGN_OR_RETURN(
        const GetResult result,
        worker_.waiter().Call<GetResult>(kv, &Kv::StartGet, GetRequest(KeyRange::One(prefix_)),
                                         kProbeTimeout));
    revision_ = result.header.revision;
    return revision_ < seen || result.header.cluster_id != cluster_id_;
  }

  Status List(std::optional<Milliseconds> timeout) {
    Snapshot snapshot(client_->WithTimeout(timeout.value_or(client_->view().timeout))
                          .WithReadMode(ReadMode::kLinearizable),
                      &worker_.waiter());
    KEEL_ASSIGN_OR_RETURN(const auto values, snapshot.List(prefix_));
    revision_ = snapshot.revision();
    const uint64_t earlier_id = std::exchange(cluster_id_, snapshot.cluster_id());
    if (watcher_ && earlier_id != cluster_id_) keep_until_ = Clock::now() + kRemovalDelay;
    watcher_.reset();
    TakeChanges();  // the list is newer
    registered_ = ParseInstances(values);
    watcher_.emplace(*client_,
                     WatchRequest{.range = KeyRange::Prefix(prefix_), .start = revision_.Next()},
                     [this](const Result<WatchBatch>& batch) { OnBatch(batch); });
    return {};
  }

  [[nodiscard]] bool HasLostWatch() const { return !watcher_ || !watcher_->status().ok(); }

  // Runs on the I/O thread, where parsing a large value would delay all calls of the client.
  void OnBatch(const Result<WatchBatch>& batch) {
    if (batch.ok()) {
      const MutexLock lock(&mutex_);
      for (const Event& event : batch->events) {
        changes_[event.kv.key.substr(prefix_.size())] = event.kv.value;
      }
    }
    worker_.waiter().Wake();
  }

  std::map<std::string, std::string> TakeChanges() {
    const MutexLock lock(&mutex_);
    return std::exchange(changes_, {});
  }

  void Confirm() {
    probe_due_ = Clock::now() + kProbeInterval;
    const MutexLock lock(&mutex_);
    fresh_until_ = Clock::now() + kStaleAfter;
  }

  void OnFailure(const Status& status) {
    if (IsLastingFailure(status) && !std::exchange(has_warned_, true)) {
      Warn(client_->view(), "cannot list " + prefix_ + ", so the last list stays", status);
    }
    const MutexLock lock(&mutex_);
    fresh_until_ = {};
  }

  // Makes the list follow the keys. Returns whether it has changed.
  bool Publish() {
    const std::vector<ServiceInstance> before = instances();
    const auto changes = TakeChanges();
    for (const auto& [name, value] : changes) registered_.erase(name);
    registered_.merge(ParseInstances(changes));
    InstanceMap by_address;
    for (const auto& [name, instance] : registered_) by_address.emplace(instance.address, instance);
    if (is_stale() || Clock::now() < keep_until_) {
      for (const ServiceInstance& instance : before) by_address.emplace(instance.address, instance);
    }
    std::vector<ServiceInstance> list;
    for (auto& [address, instance] : by_address) list.push_back(std::move(instance));
    const bool has_changed = list != before;
    if (has_changed) {
      const MutexLock lock(&mutex_);
      picker_.Set(list);
    }
    if (!std::exchange(is_saved_, true) || has_changed || (cache_.has_failed() && !is_stale())) {
      CacheFile::Entries entries;
      for (const ServiceInstance& instance : list) entries[instance.address] = instance.Encode();
      cache_.Write(entries);
    }
    return has_changed;
  }

  const Client* const client_;
  const std::string prefix_;
  const ResolveOptions options_;

  mutable ForkSafeMutex mutex_;
  // The values that `registered_` does not reflect yet. That of a deleted key is empty.
  std::map<std::string, std::string> changes_ KEEL_GUARDED_BY(mutex_);
  Picker picker_ KEEL_GUARDED_BY(mutex_);
  Clock::time_point fresh_until_ KEEL_GUARDED_BY(mutex_);

  // ---- the worker's thread ----
  Worker worker_;
  CacheFile cache_;
  // The instances that the cluster has, by the end of their key.
  InstanceMap registered_;
  std::optional<Watcher> watcher_;
  Revision revision_;        // of the last read
  uint64_t cluster_id_ = 0;  // of the last list
  Clock::time_point probe_due_;
  // Until then, the list loses no instance.
  Clock::time_point keep_until_;
  bool is_saved_ = false;
  bool has_warned_ = false;
};

Result<Resolver> Resolver::Resolve(const Client& client, const std::string& name,
                                   ResolveOptions options) {
  KEEL_RETURN_IF_ERROR(internal::CheckMayWait(*client.core()));
  KEEL_RETURN_IF_ERROR(CheckServiceName(name));
  const auto state = MakeForThisProcess<State>(&client, name, std::move(options));
  Resolver resolver(state);
  state->worker().Start([state] { state->Run(); });
  KEEL_RETURN_IF_ERROR(state->worker().AwaitStart());
  return resolver;
}

Resolver::Resolver(std::shared_ptr<State> state) : state_(std::move(state)) {}
Resolver::Resolver(Resolver&& other) noexcept = default;

Resolver& Resolver::operator=(Resolver&& other) noexcept {
  if (this != &other) {
    Close();
    state_ = std::move(other.state_);
  }
  return *this;
}

Resolver::~Resolver() { Close(); }

std::vector<ServiceInstance> Resolver::instances() const { return state_->instances(); }
Optional<ServiceInstance> Resolver::Pick() const { return state_->Pick(/*by_weight=*/true); }
Optional<ServiceInstance> Resolver::PickRoundRobin() const {
  return state_->Pick(/*by_weight=*/false);
}
bool Resolver::is_stale() const { return state_->is_stale(); }

void Resolver::Close() {
  // A running callback may destroy this object meanwhile.
  if (const std::shared_ptr<State> state = state_) state->Close();
}

}  // namespace keel
