#include "server/backup/archiver/catalogue_recorder.h"

#include "base/mutant.h"

namespace keel::server {

std::optional<kv::ArchiveRecord> CatalogueRecorder::NextRecord(const Moment& moment) {
  if (proposed_.has_value() ? moment.now_ms < proposed_ms_ + moment.repeat_after_ms : !is_changed_)
    return std::nullopt;
  const auto has_new_body = [this](const kv::ArchiveRecord& record) {
    return !committed_.has_value() || committed_->encoded.body != record.body;
  };
  if (!proposed_.has_value()) {
    ++draft_.timelines.back().last_serial;
    draft_.uptime_ms = moment.uptime_ms;
    draft_.checkpoint = moment.checkpoint;
    kv::ArchiveRecord encoded = backup::EncodeCatalogue(draft_);
    // Without a run, the next entry that the archive needs is the one after a future base.
    const bool has_run = !draft_.runs.empty() && draft_.runs.back().timeline == draft_.timeline();
    encoded.through = has_run && !KEEL_MUTANT(kArchiveMarkedEarly) ? draft_.runs.back().end.index
                                                                   : moment.checkpoint.index;
    const bool needs_manifest = std::exchange(wants_manifest_, false) || has_new_body(encoded);
    proposed_ = {draft_, std::move(encoded), coverage_, needs_manifest};
    is_changed_ = false;
    if (KEEL_MUTANT(kArchiveManifestEarly) && committed_.has_value() && needs_manifest)
      sealed_ = backup::Manifest{.catalogue = draft_};
  }
  proposed_ms_ = moment.now_ms;
  kv::ArchiveRecord record = proposed_->encoded;
  if (!has_new_body(record)) record.body.clear();
  return record;
}

bool CatalogueRecorder::Follow(const kv::ArchiveRecord& applied) {
  if (!proposed_.has_value()) return applied.serial == draft_.serial();
  if (applied.serial < draft_.serial()) return true;
  if (applied != proposed_->encoded) return false;
  committed_ = std::exchange(proposed_, std::nullopt);
  is_manifest_due_ = is_manifest_due_ || committed_->needs_manifest;
  return true;
}

Status CatalogueRecorder::StoreManifest(backup::Manifest parts, const backup::Keys& keys,
                                        backup::ObjectStore* folder) {
  if (!sealed_.has_value()) {
    parts.catalogue = committed_->catalogue;
    const std::vector<backup::Run>& runs = parts.catalogue.runs;
    if (!runs.empty() && runs.back().end.index == coverage_.end)
      parts.whole_until_ms = coverage_.until_ms;
    sealed_ = std::move(parts);
    is_manifest_due_ = false;
  }
  KEEL_RETURN_IF_ERROR(folder->Put(backup::ManifestId{sealed_->catalogue.timelines.back()}.Name(),
                                   backup::EncodeManifest(*sealed_, keys)));
  manifest_ = std::exchange(sealed_, std::nullopt);
  return {};
}

std::optional<Coverage> CatalogueRecorder::CommittedCoverage() const {
  if (!manifest_.has_value() || manifest_->catalogue.BaseOfEnd() == nullptr ||
      committed_->catalogue.BaseOfEnd() == nullptr) {
    return std::nullopt;
  }
  const bool is_committed = coverage_.end == committed_->catalogue.runs.back().end.index;
  return is_committed ? coverage_ : committed_->coverage;
}

}  // namespace keel::server
