#include "keel/live_config.h"

#include <algorithm>
#include <exception>
#include <map>
#include <random>
#include <vector>

#include "base/bytes.h"
#include "base/text.h"
#include "client/cpp/live/cache_file.h"
#include "client/cpp/live/release_client.h"
#include "client/cpp/live/worker.h"

namespace keel::internal {

ConfigKey::ConfigKey(const std::string& prefix, const std::string& name, const ConfigValues& values)
    : key_(prefix + name), text_(values.at(name)) {
  constexpr size_t kLevelsMax = 32;
  size_t begin = 0;
  for (size_t slash = name.find('/'); slash != std::string::npos && path_.size() + 1 < kLevelsMax;
       slash = name.find('/', slash + 1)) {
    if (values.contains(name.substr(0, slash))) continue;
    path_.push_back(name.substr(begin, slash - begin));
    begin = slash + 1;
  }
  path_.push_back(name.substr(begin));
  const auto below = values.lower_bound(name + "/");
  has_keys_below_ = below != values.end() && below->first.starts_with(name + "/");
}

Status ConfigKey::ReadInto(JsonTarget field, bool may_be_null) const {
  if (has_keys_below_)
    return InvalidArgument("the key " + QuoteValue(key_) + " has both a value and keys below it");
  if (DecodeAsString(text_, field).ok()) return {};
  return (may_be_null || Trim(text_) != "null") && DecodeJson(text_, field).ok() ? Status()
                                                                                 : DoesNotFit();
}

Status ConfigKey::DoesNotFit() const {
  return InvalidArgument("the value of " + QuoteValue(key_) +
                         " does not fit the type of its field");
}

// The worker's thread shares this with the owner, so that a callback may destroy its config.
class ConfigFollower::State {
 public:
  State(const Client* client, Options options)
      : client_(client),
        options_(std::move(options)),
        releases_(client, options_.prefix, options_.instance),
        cache_({.directory = options_.cache_directory,
                .kind = "config",
                .subject = client->view().prefix + options_.prefix,
                .observer = ObserverOf(client->view())}) {}

  [[nodiscard]] Worker& worker() { return worker_; }
  [[nodiscard]] std::shared_ptr<const ConfigInfo> current() const {
    const MutexLock lock(&mutex_);
    return current_;
  }
  [[nodiscard]] std::optional<Rejection> rejected() const {
    const MutexLock lock(&mutex_);
    return rejected_;
  }

  void Run() {
    Waiter& waiter = worker_.waiter();
    Result<bool> is_read = Load();
    worker_.FinishStart(is_read.status());
    while (is_read.ok() && !waiter.is_stopped()) {
      releases_.Report(current()->version, rejected(), options_.is_healthy);
      if (*is_read) (void)snapshot_->WaitForChange(Waiter::Clock::now() + kRereadInterval);
      if (!*is_read || snapshot_->has_lost_watch()) waiter.Pause(kPauseAfterFailure);
      // The pause spreads the reads of many instances, and merges changes that come in a burst.
      waiter.Pause(Milliseconds(10 + std::random_device()() % 40));
      if (waiter.is_stopped()) break;
      const Status status = Refresh(std::nullopt);
      if (IsLastingFailure(status) && !std::exchange(has_warned_, true)) {
        Warn(client_->view(),
             "cannot read the config " + options_.prefix + ", so the version " +
                 current()->version + " stays",
             status);
      }
      is_read = status.ok();
    }
    StopUsingClient();
  }

  void Close() {
    worker_.Stop();
    if (worker_.IsCurrent()) StopUsingClient();
  }

 private:
  void StopUsingClient() {
    snapshot_.reset();
    releases_.DeleteReport();
  }

  // Finds the first version. Returns whether the cluster has answered.
  Result<bool> Load() {
    good_ = GoodVersions::FromCache(cache_.Read().value_or(CacheFile::Entries()));
    const bool has_cache = !good_.InOrder().empty();
    Status status = has_cache && IsOutageKnown(*client_)
                        ? KnownOutageError()
                        : RetryFor(*client_, kStartTimeout, &worker_.waiter(),
                                   [this](Milliseconds left) { return Refresh(left); });
    // The cluster may only be slow, and without a cache there is nothing to gain from giving up.
    if (!has_cache && status.code() == Code::kDeadlineExceeded) status = Refresh(std::nullopt);
    if (current() != nullptr) return true;
    if (IsLastingFailure(status)) return status;
    std::string context = "cannot load the config " + options_.prefix;
    const Status failure = status.ok() ? FailedPrecondition(rejected().value().reason) : status;
    for (const Offer& cached : good_.InOrder()) {
      const Result<Builder>& verdict = Judge(cached);
      if (verdict.ok()) {
        Warn(client_->view(),
             "the config " + options_.prefix + " starts with the version " + cached.version +
                 " from its cache",
             failure);
        MakeCurrent(cached, *verdict);
        return status.ok();
      }
      context += ", and the version " + cached.version + " in its cache is rejected (" +
                 std::string(verdict.status().message()) + ")";
    }
    return failure.WithContext(context);
  }

  // Reads the versions on offer, and takes the first acceptable one.
  Status Refresh(std::optional<Milliseconds> timeout) {
    snapshot_.emplace(client_->WithTimeout(timeout.value_or(client_->view().timeout))
                          .WithReadMode(ReadMode::kLinearizable),
                      &worker_.waiter());
    KEEL_ASSIGN_OR_RETURN(const std::vector<Offer> offers, releases_.ReadOffers(&*snapshot_));
    const std::shared_ptr<const ConfigInfo> before = current();
    std::erase_if(verdicts_, [&](const auto& verdict) {
      return (before == nullptr || before->version != verdict.first) &&
             (!good_.promoted || good_.promoted->version != verdict.first) &&
             std::ranges::count(offers, verdict.first, &Offer::version) == 0;
    });
    std::optional<Rejection> refused;
    const Offer* accepted = nullptr;
    for (auto offer = offers.begin(); offer != offers.end() && accepted == nullptr; ++offer) {
      const Status verdict = Judge(*offer).status();
      // The check may have closed the config.
      if (worker_.waiter().is_stopped()) return {};
      if (verdict.ok()) accepted = &*offer;
      if (!verdict.ok() && !refused) refused = {offer->version, std::string(verdict.message())};
    }
    if (accepted != nullptr) {
      good_.Accept(*accepted);
    } else {
      good_.candidate.reset();
      // At the start, Load falls back to this version, with a warning.
      if (before && good_.promoted && Judge(*good_.promoted).ok()) accepted = &*good_.promoted;
      if (worker_.waiter().is_stopped()) return {};
    }
    cache_.Write(good_.ToCache());
    if (accepted != nullptr) MakeCurrent(*accepted, *Judge(*accepted));
    SetRejected(std::move(refused));
    if (before != nullptr && current()->version != before->version) Notify();
    return {};
  }

  const Result<Builder>& Judge(const Offer& offer) {
    const auto known = verdicts_.find(offer.version);
    if (known != verdicts_.end()) return known->second;
    return verdicts_.emplace(offer.version, Accept(offer.values)).first->second;
  }

  Result<Builder> Accept(const ConfigValues& values) const {
    if (values.empty() && !options_.allow_empty) return releases_.NoKeys();
    try {
      return options_.accept(values);
    } catch (const std::exception& error) {
      return Internal(std::string("the check has thrown an exception: ") + error.what());
    } catch (...) {
      return Internal("the check has thrown an exception");
    }
  }

  void MakeCurrent(const Offer& offer, const Builder& build) {
    std::shared_ptr<const ConfigInfo> next = current();
    if (next != nullptr && next->version == offer.version &&
        next->is_candidate == offer.is_candidate && next->from_cache == offer.from_cache) {
      return;
    }
    next = build({.raw = offer.values,
                  .version = offer.version,
                  .is_candidate = offer.is_candidate,
                  .from_cache = offer.from_cache});
    const MutexLock lock(&mutex_);
    current_.swap(next);
  }

  void SetRejected(std::optional<Rejection> refused) {
    // Without a current version, Load returns the reason.
    if (refused.has_value() && refused != rejected() && current() != nullptr) {
      Warn(client_->view(), "rejected the version " + refused->version + " of the config " +
                                options_.prefix + ": " + refused->reason);
    }
    const MutexLock lock(&mutex_);
    rejected_ = std::move(refused);
  }

  void Notify() {
    const std::shared_ptr<const ConfigInfo> config = current();
    CallSafely(*client_, "the callback of the config " + options_.prefix,
               [&] { options_.on_change(*config); });
  }

  const Client* const client_;
  const Options options_;

  mutable ForkSafeMutex mutex_;
  std::shared_ptr<const ConfigInfo> current_ KEEL_GUARDED_BY(mutex_);
  std::optional<Rejection> rejected_ KEEL_GUARDED_BY(mutex_);

  // ---- the worker's thread ----
  Worker worker_;
  ReleaseClient releases_;
  CacheFile cache_;
  std::optional<Snapshot> snapshot_;
  GoodVersions good_;
  // The results of the check, for the current and the last promoted version and those on offer.
  std::map<std::string, Result<Builder>> verdicts_;
  bool has_warned_ = false;
};

Result<std::unique_ptr<ConfigFollower>> ConfigFollower::Start(const Client* client,
                                                              Options options) {
  KEEL_RETURN_IF_ERROR(CheckMayWait(*client->core()));
  KEEL_RETURN_IF_ERROR(CheckConfigPrefix(options.prefix));
  KEEL_ASSIGN_OR_RETURN(options.instance, CompleteInstance(std::move(options.instance)));
  const auto state = MakeForThisProcess<State>(client, std::move(options));
  std::unique_ptr<ConfigFollower> follower(new ConfigFollower(state));
  state->worker().Start([state] { state->Run(); });
  KEEL_RETURN_IF_ERROR(state->worker().AwaitStart());
  return follower;
}

std::shared_ptr<const ConfigInfo> ConfigFollower::current() const { return state_->current(); }
std::optional<Rejection> ConfigFollower::rejected() const { return state_->rejected(); }

void ConfigFollower::Close() {
  // A running callback may destroy this object meanwhile.
  const std::shared_ptr<State> state = state_;
  state->Close();
}

}  // namespace keel::internal
