#include "client/cpp/core/loss_monitor.h"

#include <utility>

namespace keel {

namespace {

// Most locks are released within this time, and so cost no watch.
constexpr Milliseconds kMonitorDelay{100};
constexpr Milliseconds kMonitorRetryPause{1'000};

}  // namespace

// A member that is behind may not have the key yet, so the reads are linearizable.
LossMonitor::LossMonitor(const Kv& kv)
    : kv_(kv.WithReadMode(ReadMode::kLinearizable)),
      on_lost_(std::make_shared<LossCallback>(kv.view().core)) {}

void LossMonitor::Start(std::string key, Revision held_at, HomeCluster home) {
  key_ = std::move(key);
  held_at_ = held_at;
  home_ = home;
  kv_.view().core->Post([self = shared_from_this()] { self->ReadAfter(kMonitorDelay); });
}

void LossMonitor::ReadAfter(Milliseconds delay) {
  if (is_closed_ || is_lost_) return;
  kv_.view().core->executor().PostAfter(ToUs(delay), [self = shared_from_this()] {
    if (self->is_closed_) return;
    self->kv_.StartGet(GetRequest(KeyRange::One(self->key_), {.keys_only = true}),
                       [self](const Result<GetResult>& read) { self->OnRead(read); });
  });
}

void LossMonitor::OnRead(const Result<GetResult>& read) {
  if (!read.ok()) return ReadAfter(kMonitorRetryPause);
  if (const Status changed = home_.CheckLease(read->header); !changed.ok()) return Lose(changed);
  if (read->kvs.empty() || read->kvs[0].create_revision > held_at_) return LoseKey();
  const MutexLock lock(&mutex_);
  if (is_closed_) return;
  const WatchRequest deletion{.range = KeyRange::One(key_),
                              .start = read->header.revision.Next(),
                              .puts = false,
                              .cluster_id = read->header.cluster_id};
  watcher_ = std::make_unique<Watcher>(
      kv_, deletion, [self = shared_from_this()](const Result<WatchBatch>& batch) {
        batch.ok() ? self->LoseKey() : self->ReadAfter(kMonitorRetryPause);
      });
}

void LossMonitor::LoseKey() {
  Lose(WithKind(NotFound("the holder's key \"" + key_ + "\" was deleted: acquire it again"),
                ErrorKind::kLeaseNotFound));
}

void LossMonitor::Lose(const Status& why) {
  if (!is_lost_.exchange(true)) on_lost_->Lose(why);
}

void LossMonitor::Close() {
  is_closed_ = true;
  on_lost_->Close();
  // The watcher's destructor waits for the I/O thread, so it must run without the mutex.
  std::unique_ptr<Watcher> watcher;
  const MutexLock lock(&mutex_);
  watcher.swap(watcher_);
}

}  // namespace keel
