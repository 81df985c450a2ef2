#include "tools/restore/archive_follower.h"

#include <algorithm>
#include <filesystem>
#include <utility>

#include "backup/archive/position_record.h"
#include "server/node/apply/state_machine.h"
#include "tools/restore/parts.h"
#include "tools/restore/replay.h"

namespace keel::restore {

ArchiveFollower::ArchiveFollower(RestoreOptions scratch, const std::string& archive)
    : scratch_(std::move(scratch)),
      archive_({.files = scratch_.files, .directory = archive, .writer = "standby"}) {}

ArchiveFollower::~ArchiveFollower() { Close(); }

void ArchiveFollower::Close() {
  machine_.reset();
  std::error_code ignored;  // the next open reports files that remain
  std::filesystem::remove_all(scratch_.data_dir, ignored);
}

const kv::Store& ArchiveFollower::store() const { return machine_->store(); }
std::shared_ptr<const kv::ReadView> ArchiveFollower::view() const { return machine_->view(); }

Result<std::unique_ptr<backup::SnapshotFileReader>> ArchiveFollower::OpenBase(
    const backup::BaseObject& base) {
  KEEL_ASSIGN_OR_RETURN(const std::string path, archive_.Fetch(base.name));
  return backup::SnapshotFileReader::Open(
      {.files = scratch_.files, .path = path, .key = scratch_.key});
}

Result<uint64_t> ArchiveFollower::ReadClusterId() {
  if (cluster_id_ != 0) return cluster_id_;
  KEEL_ASSIGN_OR_RETURN(const auto objects, archive_.List());
  const auto catalogue = backup::Catalogue::Of(objects);
  if (catalogue.bases.empty()) return NotFound("the archive contains no base yet");
  KEEL_ASSIGN_OR_RETURN(const auto base, OpenBase(catalogue.bases.back()));
  return cluster_id_ = base->summary().cluster_id;
}

Result<bool> ArchiveFollower::OpenStore(const backup::Catalogue& catalogue, Revision needed) {
  for (auto base = catalogue.bases.rbegin(); base != catalogue.bases.rend(); ++base) {
    if (machine_ != nullptr && base->index <= base_) break;
    KEEL_ASSIGN_OR_RETURN(const auto file, OpenBase(*base));
    if (!needed.IsNone() && file->summary().compacted > needed) continue;
    Close();
    KEEL_ASSIGN_OR_RETURN(BuiltState built, BuildState(scratch_, file.get(), scratch_.data_dir));
    KEEL_ASSIGN_OR_RETURN(machine_, node::StateMachine::Open({}, std::move(built.engine)));
    base_ = base->index;
    oldest_ = std::max(file->summary().compacted, Revision(1));
    position_ = {.at = {.index = base->index, .term = base->term, .time_ms = base->time_ms}};
    complete_at_ms_ = base->time_ms;
    return true;
  }
  return false;
}

void ArchiveFollower::ReadTip() {
  const Result<std::string> bytes = archive_.Get(std::string(backup::kTipName));
  const Result<backup::Tip> tip = backup::DecodeTip(bytes.ok() ? *bytes : "");
  if (!tip.ok() || tip->cluster_id != cluster_id_ || tip->at.index != position_.at.index) return;
  complete_at_ms_ = std::max(complete_at_ms_, tip->whole_until_ms);
}

Result<bool> ArchiveFollower::Advance(Revision needed) {
  KEEL_RETURN_IF_ERROR(ReadClusterId().status());
  KEEL_ASSIGN_OR_RETURN(const auto objects, archive_.List());
  const auto catalogue = backup::Catalogue::Of(objects);
  const auto chain = machine_ == nullptr ? std::vector<backup::SegmentObject>()
                                         : catalogue.ChainBehind(position_.at.index);
  // A newer base bridges a gap, or else replaces a store that has grown.
  const bool has_passed_base = !catalogue.bases.empty() && base_ < catalogue.bases.back().index &&
                               catalogue.bases.back().index <= position_.at.index;
  if (chain.empty() || has_passed_base) {
    KEEL_ASSIGN_OR_RETURN(const bool has_opened, OpenStore(catalogue, needed));
    if (has_opened) return true;
  }
  if (chain.empty()) {
    if (machine_ == nullptr ||
        (!catalogue.bases.empty() && catalogue.bases.back().index > position_.at.index)) {
      return OutOfRange("the archive no longer has the changes from revision " +
                        std::to_string(needed.value()) + " on");
    }
    ReadTip();
    return false;
  }
  auto segment = backup::ReadSegment(
      {.store = &archive_, .key = scratch_.key, .cluster_id = cluster_id_}, chain.front());
  if (segment.status().code() == Code::kNotFound) {
    return Unavailable("a segment of the archive was just merged with others");
  }
  KEEL_RETURN_IF_ERROR(segment.status());
  KEEL_ASSIGN_OR_RETURN(const auto entries, backup::Follow(*std::move(segment), &position_));
  KEEL_RETURN_IF_ERROR(ApplyArchived(entries, machine_.get()));
  complete_at_ms_ = std::max(complete_at_ms_, position_.at.time_ms);
  return true;
}

}  // namespace keel::restore
