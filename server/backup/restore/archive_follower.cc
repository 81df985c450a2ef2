#include "server/backup/restore/archive_follower.h"

#include <algorithm>
#include <filesystem>
#include <utility>

#include "server/backup/archive/verify.h"
#include "server/backup/restore/parts.h"
#include "server/backup/restore/replay.h"
#include "server/node/apply/state_machine.h"

namespace keel::restore {

namespace {

// Requests to a remote store cost money.
constexpr uint64_t kRemotePollMs = 1'000;

}  // namespace

ArchiveFollower::ArchiveFollower(RestoreOptions scratch, backup::Archive archive)
    : files_(scratch.files), scratch_(std::move(scratch)), archive_(std::move(archive)) {
  scratch_.files = &files_;
}

ArchiveFollower::~ArchiveFollower() { Close(); }

void ArchiveFollower::Close() {
  reclaimer_.reset();
  machine_.reset();
  reader_.reset();
  std::error_code ignored;  // the next open reports files that remain
  std::filesystem::remove_all(scratch_.data_dir, ignored);
}

const kv::Store& ArchiveFollower::store() const { return machine_->store(); }
std::shared_ptr<const kv::ReadView> ArchiveFollower::view() const { return machine_->view(); }

Status ArchiveFollower::Reclaim(Revision oldest_needed) {
  oldest_ = std::max(oldest_, std::min(oldest_needed, store().state().compacted));
  return reclaimer_.has_value() ? reclaimer_->Reclaim(oldest_) : Status();
}

Result<bool> ArchiveFollower::OpenStore(Revision needed) {
  const std::span<const backup::Base> bases = archive_.catalogue().RecentBases();
  for (auto base = bases.rbegin(); base != bases.rend(); ++base) {
    if (machine_ != nullptr && base->at.index <= base_) break;
    KEEL_ASSIGN_OR_RETURN(const auto file, backup::OpenBase(archive_, *base));
    if (!needed.IsNone() && file->summary().compacted > needed) continue;
    Close();
    KEEL_RETURN_IF_ERROR(files_.EnableWithRandomKey(scratch_.data_dir));
    KEEL_ASSIGN_OR_RETURN(BuiltState built, BuildState(scratch_, file.get(), scratch_.data_dir));
    KEEL_RETURN_IF_ERROR(backup::CheckBaseState(*base, built.findings.state));
    KEEL_ASSIGN_OR_RETURN(machine_, node::StateMachine::Open({}, std::move(built.engine)));
    reclaimer_.emplace(machine_.get(), [this] {
      return scratch_.on_progress ? scratch_.on_progress({}) : Status();
    });
    base_ = base->at.index;
    oldest_ = std::max(file->summary().compacted, Revision(1));
    reader_.emplace(archive_, archive_.catalogue().RunsAfter(base_));
    complete_at_ms_ = base->at.time_ms;
    return true;
  }
  return false;
}

Status ArchiveFollower::Refresh() {
  const uint64_t now_ms = scratch_.clock->MonotonicMs();
  if (archive_.folder->is_remote() && now_ms < refreshed_ms_ + kRemotePollMs) return {};
  refreshed_ms_ = now_ms;
  KEEL_ASSIGN_OR_RETURN(archive_,
                        backup::OpenArchive(archive_.folder.get(), {.keys = archive_.keys}));
  if (reader_.has_value()) reader_->Extend(archive_);
  return {};
}

Result<bool> ArchiveFollower::Advance(Revision needed) {
  const auto newest_base = [this] {
    const std::vector<backup::Base>& bases = archive_.catalogue().bases;
    return bases.empty() ? Index() : bases.back().at.index;
  };
  // A newer base replaces a store that has grown.
  if (!is_open() || (base_ < newest_base() && newest_base() <= store().state().applied)) {
    KEEL_ASSIGN_OR_RETURN(const bool has_opened, OpenStore(needed));
    if (has_opened) return true;
  }
  if (is_open()) {
    KEEL_ASSIGN_OR_RETURN(auto entries, reader_->Next());
    if (entries.empty()) {
      KEEL_RETURN_IF_ERROR(Refresh());
      KEEL_ASSIGN_OR_RETURN(entries, reader_->Next());
    }
    if (!entries.empty()) {
      KEEL_RETURN_IF_ERROR(ApplyArchived(entries, machine_.get()));
      complete_at_ms_ = kv::NextLogTime(complete_at_ms_, reader_->at().time_ms);
      return true;
    }
    if (newest_base() <= store().state().applied) {
      complete_at_ms_ = std::max(complete_at_ms_, archive_.WholeUntilMs());
      return false;
    }
    // A newer base bridges the gap.
    KEEL_ASSIGN_OR_RETURN(const bool has_opened, OpenStore(needed));
    if (has_opened) return true;
  }
  return OutOfRange("the archive no longer has the changes from revision " +
                    std::to_string(needed.value()) + " on");
}

}  // namespace keel::restore
