#include "server/node/snapshots/store_rewrite.h"

#include <algorithm>
#include <string>
#include <utility>

#include "base/clock.h"
#include "kv/index/key_blocks.h"

namespace keel::node {

namespace {

Status NoRoomForCopy(uint64_t size_bytes, uint64_t room_bytes) {
  return ResourceExhausted("a copy of the store needs about " + std::to_string(size_bytes) +
                           " bytes, and the disk has " + std::to_string(room_bytes) +
                           " beside its reserve: delete other files, or enlarge the disk");
}

}  // namespace

void StoreRewrite::Begin(OnceCallback<Status> done) {
  done_ = std::move(done);
  copied_bytes_ = 0;
  const std::shared_ptr<const kv::ReadView> view = options_.apply->machine().view();
  copied_ = view->applied();
  const uint64_t room_bytes = options_.disk->report().RoomAbove(DiskFloor::kWholeReserve);
  const auto open = [this, view, room_bytes]() -> Status {
    const uint64_t size_bytes = view->engine()->SizeBytes();
    if (size_bytes > room_bytes) return NoRoomForCopy(size_bytes, room_bytes);
    KEEL_ASSIGN_OR_RETURN(std::unique_ptr<kv::Engine> engine, options_.states->OpenIncoming());
    copy_.installer = std::make_unique<kv::SnapshotInstaller>(
        kv::SnapshotInstaller::Options{.engine = std::move(engine)});
    copy_.reader = std::make_unique<kv::SnapshotReader>(
        view, kv::SnapshotReader::Options{.chunk_bytes = options_.chunk_bytes});
    return {};
  };
  Run(open, [this] { CopyChunk(); });
}

void StoreRewrite::Run(std::function<Status()> work, Task next) {
  if (is_stopped_) return;
  if (options_.disk->report().RoomAbove(DiskFloor::kWholeReserve) == 0) {
    return Abandon(ResourceExhausted(
        "the disk has no room for a copy of the store: delete other files, or enlarge the disk"));
  }
  options_.roles.transfer->Post([this, work = std::move(work), next = std::move(next)]() mutable {
    options_.roles.node->Post([this, status = work(), next = std::move(next)]() mutable {
      if (!is_stopped_) status.ok() ? std::move(next)() : Abandon(status);
    });
  });
}

void StoreRewrite::CopyChunk() {
  Run([this] { return AddChunk(); },
      [this] {
        copied_bytes_ += copy_.chunk_bytes;
        if (copy_.machine != nullptr) return BeginRound(UINT64_MAX);
        const uint64_t pause_us =
            copy_.chunk_bytes * kUsPerSecond / std::max<uint64_t>(options_.bytes_per_s, 1);
        options_.roles.node->PostAfter(pause_us, [this] { CopyChunk(); });
      });
}

Status StoreRewrite::AddChunk() {
  KEEL_ASSIGN_OR_RETURN(const std::string chunk, copy_.reader->Next());
  copy_.chunk_bytes = chunk.size();
  KEEL_RETURN_IF_ERROR(copy_.installer->Add(chunk));
  if (!copy_.installer->complete()) return {};
  KEEL_ASSIGN_OR_RETURN(std::unique_ptr<kv::Engine> engine, copy_.installer->Finish());
  copy_.installer.reset();
  copy_.reader.reset();
  KEEL_ASSIGN_OR_RETURN(copy_.machine, options_.apply->machine().OpenCopy(std::move(engine)));
  return {};
}

// Each round ends with a sync, so that the one during the pause has little to write.
void StoreRewrite::BeginRound(uint64_t last_round_entries) {
  const Index applied = options_.apply->machine().view()->applied();
  const uint64_t entries = applied - copied_;
  if (entries >= last_round_entries) return PauseAndCompare();
  Replay(applied, [this, entries] {
    Run([this] { return copy_.machine->Sync(); }, [this, entries] { BeginRound(entries); });
  });
}

void StoreRewrite::Replay(Index through, Task next) {
  if (copied_ >= through) return std::move(next)();
  auto apply = [this, through, next = std::move(next)](std::vector<raft::Entry> entries) mutable {
    if (entries.empty()) {
      return Abandon(Unavailable("entry " + std::to_string(copied_.Next().value()) +
                                 " cannot be read from the log"));
    }
    // The later entries may not be committed.
    entries.resize(std::min<uint64_t>(entries.size(), through - copied_));
    ReplaceVoided(options_.voided->list(), entries);
    copied_ = entries.back().index;
    Run(
        [this, entries = std::move(entries)] {
          const Result<AppliedBatch> batch = copy_.machine->Apply(entries);
          return batch.ok() ? batch->damage : batch.status();
        },
        [this, through, next = std::move(next)]() mutable { Replay(through, std::move(next)); });
  };
  options_.log->Read({.first = copied_.Next(), .size_bytes_max = options_.chunk_bytes},
                     std::move(apply));
}

void StoreRewrite::PauseAndCompare() {
  options_.apply->Pause([this](const Status& paused) {
    if (!paused.ok()) return Abandon(paused);
    const std::shared_ptr<const kv::ReadView> view = options_.apply->machine().view();
    Replay(view->applied(), [this, view] {
      const auto finish = [this, view]() -> Status {
        KEEL_RETURN_IF_ERROR(Compare(*view));
        return copy_.machine->Sync();
      };
      Run(finish, [this] { Activate(); });
    });
  });
}

// The apply role is paused, so the original's blocks do not change.
Status StoreRewrite::Compare(const kv::ReadView& original) const {
  KEEL_RETURN_IF_ERROR(options_.apply->machine().damage());
  const std::shared_ptr<const kv::ReadView> copy = copy_.machine->view();
  if (copy->applied() == original.applied() && copy->chain_hash() == original.chain_hash() &&
      copy->blocks().live_keys() == original.blocks().live_keys()) {
    return {};
  }
  return Internal("the copy of the store differs from the store at entry " +
                  std::to_string(original.applied().value()) +
                  ", so the store stays as it is: check this member's disk and memory");
}

// After a failure it is unknown which store is the active one. The next start finds that out.
void StoreRewrite::Activate() {
  old_stores_.push_back(options_.apply->machine().ShareStore());
  options_.roles.transfer->Post([this] {
    std::shared_ptr<kv::Engine> engine = copy_.machine->ShareEngine();
    copy_ = {};
    const Status activated = options_.states->ActivateIncoming();
    options_.roles.node->Post([this, activated, engine = std::move(engine)]() mutable {
      if (!activated.ok()) return options_.on_failed(activated);
      options_.apply->ResumeOn(std::move(engine), [this](const Status& resumed) {
        if (!resumed.ok()) return options_.on_failed(resumed);
        options_.on_replaced();
        End({});
      });
    });
  });
}

// If the removal fails, the next copy or the next start repeats it.
void StoreRewrite::Abandon(const Status& why) {
  options_.apply->Resume();
  options_.roles.transfer->Post([this, why] {
    copy_ = {};
    (void)options_.states->RemoveIncoming();
    options_.roles.node->Post([this, why] { End(why); });
  });
}

void StoreRewrite::End(const Status& status) {
  copied_ = kNoCopy;
  if (!is_stopped_) std::exchange(done_, {})(status);
}

void StoreRewrite::RemoveOldStores(OnceCallback<Result<bool>> done) {
  std::vector<std::shared_ptr<kv::Store>> unused;
  for (std::shared_ptr<kv::Store>& store : std::exchange(old_stores_, {}))
    (store.use_count() == 1 ? unused : old_stores_).push_back(std::move(store));
  options_.roles.transfer->Post([this, unused = std::move(unused),
                                 done = std::move(done)]() mutable {
    unused.clear();
    options_.roles.node->Post([is_removed = options_.states->RemoveReplaced(),
                               done = std::move(done)]() mutable { std::move(done)(is_removed); });
  });
}

}  // namespace keel::node
