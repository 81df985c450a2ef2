#include "server/restore/archive_follower.h"

#include <algorithm>
#include <filesystem>
#include <utility>

#include "backup/archive/position_record.h"
#include "server/node/apply/state_machine.h"
#include "server/restore/parts.h"
#include "server/restore/replay.h"

namespace keel::restore {

namespace {

// Requests to a remote store cost money. So it is asked for new segments only once a second, and
// for all objects once a minute.
constexpr uint64_t kRemotePollMs = 1'000;
constexpr uint64_t kRemoteListAllMs = 60'000;

}  // namespace

ArchiveFollower::ArchiveFollower(RestoreOptions scratch,
                                 std::unique_ptr<backup::ObjectStore> archive)
    : scratch_(std::move(scratch)), archive_(std::move(archive)) {}

ArchiveFollower::~ArchiveFollower() { Close(); }

void ArchiveFollower::Close() {
  reclaimer_.reset();
  machine_.reset();
  segments_.reset();
  std::error_code ignored;  // the next open reports files that remain
  std::filesystem::remove_all(scratch_.data_dir, ignored);
}

const kv::Store& ArchiveFollower::store() const { return machine_->store(); }
std::shared_ptr<const kv::ReadView> ArchiveFollower::view() const { return machine_->view(); }

Status ArchiveFollower::Reclaim(Revision oldest_needed) {
  oldest_ = std::max(oldest_, std::min(oldest_needed, store().state().compacted));
  return reclaimer_.has_value() ? reclaimer_->Reclaim(oldest_) : Status();
}

Result<uint64_t> ArchiveFollower::ReadClusterId() {
  if (cluster_id_ != 0) return cluster_id_;
  KEEL_ASSIGN_OR_RETURN(const auto catalogue, backup::ListCatalogue(archive_.get()));
  if (catalogue.bases.empty()) return NotFound("the archive contains no base yet");
  KEEL_ASSIGN_OR_RETURN(
      const auto base,
      backup::SnapshotFileReader::Open(archive_.get(), catalogue.Newest()->name, scratch_.key));
  return cluster_id_ = base->summary().cluster_id;
}

Result<bool> ArchiveFollower::OpenStore(Revision needed) {
  for (auto base = catalogue_.bases.rbegin(); base != catalogue_.bases.rend(); ++base) {
    if (machine_ != nullptr && base->index <= base_) break;
    KEEL_ASSIGN_OR_RETURN(const auto file, backup::SnapshotFileReader::Open(
                                               archive_.get(), base->name, scratch_.key));
    if (!needed.IsNone() && file->summary().compacted > needed) continue;
    Close();
    KEEL_ASSIGN_OR_RETURN(BuiltState built, BuildState(scratch_, file.get(), scratch_.data_dir));
    KEEL_ASSIGN_OR_RETURN(machine_, node::StateMachine::Open({}, std::move(built.engine)));
    reclaimer_.emplace(machine_.get(), [this] {
      return scratch_.on_progress ? scratch_.on_progress({}) : Status();
    });
    base_ = base->index;
    oldest_ = std::max(file->summary().compacted, Revision(1));
    position_ = {.at = {.index = base->index, .term = base->term, .time_ms = base->time_ms}};
    complete_at_ms_ = base->time_ms;
    read_tip_.clear();
    return true;
  }
  return false;
}

void ArchiveFollower::ReadTip() {
  if (!catalogue_.tip.has_value() || catalogue_.tip->index != position_.at.index ||
      catalogue_.tip->name == read_tip_)
    return;
  const std::optional<backup::Tip> tip =
      backup::ReadTip(archive_.get(), catalogue_).value_or(std::nullopt);
  if (!tip.has_value() || tip->cluster_id != cluster_id_) return;
  read_tip_ = catalogue_.tip->name;
  complete_at_ms_ = std::max(complete_at_ms_, tip->whole_until_ms);
}

Status ArchiveFollower::Refresh() {
  if (segments_.has_value() && !segments_->empty()) return {};
  const uint64_t now_ms = scratch_.clock->MonotonicMs();
  const bool is_thrifty = archive_->is_remote() && is_open();
  const bool has_listed = segments_.has_value() && now_ms < listed_ms_ + kRemotePollMs;
  if (is_thrifty && has_listed) return {};
  const bool lists_all =
      !is_thrifty || !segments_.has_value() || now_ms >= listed_all_ms_ + kRemoteListAllMs;
  const Index at = position_.at.index;
  KEEL_ASSIGN_OR_RETURN(
      catalogue_,
      backup::ListCatalogue(archive_.get(), lists_all ? "" : backup::NameBeforeSegmentsAfter(at)));
  listed_ms_ = now_ms;
  if (lists_all) listed_all_ms_ = now_ms;
  if (!is_open()) return {};
  segments_.emplace(backup::SegmentSource{archive_.get(), scratch_.key, cluster_id_},
                    catalogue_.ChainBehind(at));
  // Only the whole list shows how the archive leads to these later segments.
  if (!lists_all && segments_->empty() && !catalogue_.segments.empty()) listed_all_ms_ = 0;
  return {};
}

Result<bool> ArchiveFollower::Advance(Revision needed) {
  KEEL_RETURN_IF_ERROR(ReadClusterId().status());
  KEEL_RETURN_IF_ERROR(Refresh());
  const bool has_segment = segments_.has_value() && !segments_->empty();
  const Index newest_base = catalogue_.bases.empty() ? Index() : catalogue_.Newest()->index;
  // A newer base bridges a gap, or else replaces a store that has grown.
  if (!has_segment || (base_ < newest_base && newest_base <= position_.at.index)) {
    KEEL_ASSIGN_OR_RETURN(const bool has_opened, OpenStore(needed));
    if (has_opened) return true;
  }
  if (!has_segment) {
    if (!is_open() || newest_base > position_.at.index) {
      return OutOfRange("the archive no longer has the changes from revision " +
                        std::to_string(needed.value()) + " on");
    }
    ReadTip();
    return false;
  }
  backup::SegmentObject object;
  auto segment = segments_->Take(&object);
  if (!segment.ok()) segments_.reset();
  if (segment.status().code() == Code::kNotFound) {
    return Unavailable("a segment of the archive was just deleted");
  }
  KEEL_RETURN_IF_ERROR(segment.status());
  KEEL_ASSIGN_OR_RETURN(const auto entries, backup::Follow(*std::move(segment), &position_));
  KEEL_RETURN_IF_ERROR(ApplyArchived(entries, machine_.get()));
  complete_at_ms_ = kv::NextLogTime(complete_at_ms_, position_.at.time_ms);
  return true;
}

}  // namespace keel::restore
