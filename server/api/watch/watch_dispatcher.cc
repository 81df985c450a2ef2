#include "server/api/watch/watch_dispatcher.h"

#include <algorithm>
#include <utility>

#include "server/log/log.h"

namespace keel::server_api {

namespace {

constexpr char kPullTurn[] = "pull";

// A pull also holds the events that its watcher has filtered out.
size_t PulledBytes(const kv::Pulled& pulled) {
  size_t size_bytes = EventsBytesMax(pulled.revisions);
  for (const auto& watched : pulled.revisions) size_bytes += kv::CostBytes(watched.revision.events);
  return size_bytes;
}

}  // namespace

WatchDispatcher::WatchDispatcher(ContextPtr context, std::shared_ptr<SerialTasks> turns)
    : context_(std::move(context)),
      turns_(std::move(turns)),
      encoder_({.fragment_bytes = context_->options().max_request_bytes}) {}

// A running pull holds a reference to the dispatcher, so none is running here.
WatchDispatcher::~WatchDispatcher() {
  for (const auto& [watcher, entry] : entries_) hub().Remove(watcher);
}

kv::WatcherId WatchDispatcher::Add(const kv::WatchRequest& request, WatchTarget* target,
                                   int64_t watch_id) {
  const kv::WatcherId watcher = hub().Add(request, this);
  entries_[watcher] = {.target = target, .watch_id = watch_id};
  return watcher;
}

void WatchDispatcher::Drop(kv::WatcherId watcher, std::unique_ptr<Reservation> memory) {
  const auto found = entries_.find(watcher);
  if (found->second.pulling) {
    found->second.target = nullptr;
    found->second.memory = std::move(memory);
    return;
  }
  hub().Remove(watcher);
  entries_.erase(found);
}

void WatchDispatcher::OnReady(kv::WatcherId watcher) {
  bool first = false;
  {
    const MutexLock lock(&mutex_);
    first = ready_.empty();
    ready_.push_back(watcher);
  }
  if (!first) return;
  context_->client_thread().Post([weak = weak_from_this()] {
    if (const auto self = weak.lock(); self != nullptr) self->Wake();
  });
}

void WatchDispatcher::Wake() {
  std::vector<kv::WatcherId> ready;
  {
    const MutexLock lock(&mutex_);
    ready.swap(ready_);
  }
  std::vector<WatchTarget*> targets;
  for (const kv::WatcherId watcher : ready) {
    // This watcher may have been removed, and its number may belong to another one now. Then the
    // only effect is an unnecessary pull.
    const auto found = entries_.find(watcher);
    if (found == entries_.end() || found->second.target == nullptr) continue;
    found->second.target->OnReady(found->second.watch_id);
    if (targets.empty() || targets.back() != found->second.target) {
      targets.push_back(found->second.target);
    }
  }
  std::sort(targets.begin(), targets.end());
  targets.erase(std::unique(targets.begin(), targets.end()), targets.end());
  for (WatchTarget* target : targets) {
    if (!std::exchange(target->is_queued_, true)) to_pump_.push_back({target, target->exists_});
  }
  if (!is_pump_posted_) PumpSome();
}

// Each target may encode megabytes, so the connections get a turn in between.
void WatchDispatcher::PumpSome() {
  const uint64_t until_us = context_->clock().MonotonicUs() + kPumpUsMax;
  turn_bytes_ = 0;
  is_pump_posted_ = true;  // the end of this function posts the next turn
  while (!to_pump_.empty() && turn_bytes_ < kTurnBytes && !is_pool_full() &&
         context_->clock().MonotonicUs() < until_us) {
    const auto [target, exists] = std::move(to_pump_.front());
    to_pump_.pop_front();
    if (exists.expired()) continue;
    target->is_queued_ = false;
    target->Pump();
  }
  is_pump_posted_ = false;
  if (!to_pump_.empty()) PostPump();
}

bool WatchDispatcher::CheckTurn(WatchTarget* target) {
  if (turn_bytes_ < kTurnBytes && !is_pool_full()) return true;
  if (!std::exchange(target->is_queued_, true)) to_pump_.push_back({target, target->exists_});
  PostPump();
  return false;
}

void WatchDispatcher::PostPump() {
  if (is_pool_full() || std::exchange(is_pump_posted_, true)) return;
  context_->client_thread().Post([weak = weak_from_this()] {
    if (const auto self = weak.lock(); self != nullptr) self->PumpSome();
  });
}

void WatchDispatcher::EncodeOnPool(std::function<std::vector<Payload>()> encode,
                                   OnceCallback<std::vector<Payload>> done) {
  ++pool_encodings_;
  context_->pool().Post(
      [self = shared_from_this(), encode = std::move(encode), done = std::move(done)]() mutable {
        self->context_->client_thread().Post(
            [self, responses = encode(), done = std::move(done)]() mutable {
              std::move(done)(std::move(responses));
              --self->pool_encodings_;
              self->PostPump();
            });
      });
}

void WatchDispatcher::LogTooLarge(Revision revision, std::string_view reason) {
  if (revision <= logged_too_large_) return;
  logged_too_large_ = revision;
  KEEL_LOG(kWarning, "revision_too_large")
      .Number("revision", revision.value())
      .Text("reason", reason);
}

void WatchDispatcher::PullOnPool(kv::WatcherId watcher, size_t bytes_max) {
  Entry& entry = entries_.at(watcher);
  entry.pulling = true;
  entry.pull_bytes_max = bytes_max;
  const Revision position = hub().PositionOf(watcher).revision;
  const Revision newest = context_->view()->revision();
  if (old_pulls_.IsRecent(position, newest)) {
    recent_pulls_.push_back(watcher);
    if (recent_pulls_.size() == 1) PullRecent();
    return;
  }
  old_pulls_.Push(watcher, position, newest);
  PullNextOld();
}

// All streams of a connection may have asked for a read while it was still empty. After a
// delivery, this runs in a later task, because the gateway has no room until its next turn.
bool WatchDispatcher::WantsEvents(kv::WatcherId watcher) {
  WatchTarget* const target = entries_.at(watcher).target;
  return target != nullptr && target->CheckRoom();
}

void WatchDispatcher::PullRecent() {
  while (!recent_pulls_.empty() && !WantsEvents(recent_pulls_.front())) {
    FinishPull(recent_pulls_.front(), kv::Pulled());
    recent_pulls_.pop_front();
  }
  Batch batch;
  for (size_t i = 0; i < std::min(recent_pulls_.size(), kBatchPullsMax); ++i) {
    if (i > 0 && !WantsEvents(recent_pulls_[i])) break;
    batch.emplace_back(recent_pulls_[i], entries_.at(recent_pulls_[i]).pull_bytes_max);
  }
  if (batch.empty()) return;
  PullInTurn(std::move(batch), [this](Results results) {
    for (Result<kv::Pulled>& pulled : results) {
      FinishPull(recent_pulls_.front(), std::move(pulled));
      recent_pulls_.pop_front();
    }
    if (recent_pulls_.empty()) return;
    context_->client_thread().Post([self = shared_from_this()] { self->PullRecent(); });
  });
}

void WatchDispatcher::PullNextOld() {
  while (old_pull_.IsNone() && !old_pulls_.empty()) {
    const kv::WatcherId watcher = old_pulls_.Pop();
    if (WantsEvents(watcher)) return StartPull(old_pull_ = watcher);
    FinishPull(watcher, kv::Pulled());
  }
}

void WatchDispatcher::StartPull(kv::WatcherId watcher) {
  PullInTurn({{watcher, entries_.at(watcher).pull_bytes_max}}, [this, watcher](Results results) {
    // The watcher's next pull joins the others before one of them is chosen.
    FinishPull(watcher, std::move(results.front()));
    context_->client_thread().Post([self = shared_from_this()] {
      self->old_pull_ = kv::WatcherId();
      self->PullNextOld();
    });
  });
}

void WatchDispatcher::PullInTurn(Batch batch, OnceCallback<Results> done) {
  Task pull = [self = shared_from_this(), batch = std::move(batch),
               done = std::move(done)]() mutable { self->PullBatch(batch, std::move(done)); };
  turns_->Run(kPullTurn, &context_->client_thread(),
              [context = context_, pull = std::move(pull)]() mutable {
                context->pool().Post(std::move(pull));
              });
}

// Runs on the pool.
void WatchDispatcher::PullBatch(const Batch& batch, OnceCallback<Results> done) {
  const uint64_t until_us = context_->clock().MonotonicUs() + kBatchUs;
  Results results;
  size_t size_bytes = 0;
  for (const auto& [watcher, bytes_max] : batch) {
    results.push_back(hub().Pull(watcher, *context_->view(), bytes_max));
    if (results.back().ok()) size_bytes += PulledBytes(*results.back());
    if (size_bytes >= kTurnBytes || context_->clock().MonotonicUs() >= until_us) break;
  }
  const bool is_large = size_bytes >= kTurnBytes;
  if (!is_large) turns_->Leave(kPullTurn);
  context_->client_thread().Post([self = shared_from_this(), results = std::move(results),
                                  done = std::move(done), is_large]() mutable {
    std::move(done)(std::move(results));
    if (!is_large) return;
    // This passes through the queues behind the encoding and its delivery to a connection.
    self->context_->pool().Post([self] {
      self->context_->client_thread().Post([self] { self->turns_->Leave(kPullTurn); });
    });
  });
}

void WatchDispatcher::FinishPull(kv::WatcherId watcher, Result<kv::Pulled> pulled) {
  Entry& entry = entries_.at(watcher);
  entry.pulling = false;
  if (entry.target == nullptr) return Drop(watcher);
  WatchTarget* const target = entry.target;
  target->OnPulled(entry.watch_id, std::move(pulled));
  target->Pump();
}

}  // namespace keel::server_api
