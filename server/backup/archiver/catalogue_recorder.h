// Takes the catalogue of one timeline through its three stages: the leader's draft, the record that
// the cluster has committed, and the manifest in the archive.
//
// One record is under way at a time. Most carry only the end of the last run, and get no manifest,
// because a reader finds later segments by their numbers. The recorder belongs to the archiver's
// thread, and only StoreManifest blocks.
#pragma once

#include <cstdint>
#include <optional>
#include <string>
#include <utility>

#include "server/backup/archive/manifest.h"
#include "server/backup/keys.h"
#include "server/backup/store/object_store.h"

namespace keel::server {

// Says that the archive lacks nothing that a restore could show, once it reaches `end`.
struct Coverage {
  Index end;
  Index through;          // the entries after `end` up to here change nothing
  uint64_t as_of_ms = 0;  // by the monotonic clock: the cluster had applied no more by then
  uint64_t until_ms = 0;  // the same in log time; 0: unknown
};

class CatalogueRecorder {
 public:
  explicit CatalogueRecorder(backup::Catalogue first) : draft_(std::move(first)) {}

  [[nodiscard]] const backup::Catalogue& draft() const { return draft_; }
  [[nodiscard]] backup::Catalogue* Change() {
    is_changed_ = true;
    return &draft_;
  }
  void SetCoverage(const Coverage& coverage) { coverage_ = coverage; }
  // The next record gets a manifest, even if nothing has changed.
  void RequestManifest() { is_changed_ = wants_manifest_ = true; }

  // Returns the record to propose now, if there is one.
  struct Moment {
    uint64_t now_ms = 0;
    uint64_t repeat_after_ms = 0;  // a proposal may have been dropped
    uint64_t uptime_ms = 0;
    kv::ChainHash checkpoint;
  };
  [[nodiscard]] std::optional<kv::ArchiveRecord> NextRecord(const Moment& moment);
  // Takes the record in the member's state. Returns false if it is that of another archiver.
  [[nodiscard]] bool Follow(const kv::ArchiveRecord& applied);

  [[nodiscard]] bool is_manifest_due() const { return is_manifest_due_ || sealed_.has_value(); }
  // Adds the committed catalogue to `parts`, and stores that. After a failure, it stores the same
  // bytes again.
  Status StoreManifest(backup::Manifest parts, const backup::Keys& keys,
                       backup::ObjectStore* folder);

  [[nodiscard]] bool is_waiting() const { return proposed_.has_value(); }
  [[nodiscard]] bool is_settled() const {
    return !is_changed_ && !is_waiting() && !is_manifest_due();
  }
  // These two are null before the first one.
  [[nodiscard]] const backup::Catalogue* committed() const {
    return committed_.has_value() ? &committed_->catalogue : nullptr;
  }
  [[nodiscard]] const backup::Manifest* manifest() const {
    return manifest_.has_value() ? &*manifest_ : nullptr;
  }
  // Returns how far a restore would get by committed records; nothing if it would miss the end.
  [[nodiscard]] std::optional<Coverage> CommittedCoverage() const;

 private:
  struct Record {
    backup::Catalogue catalogue;
    kv::ArchiveRecord encoded;
    Coverage coverage;
    bool needs_manifest = false;
  };

  backup::Catalogue draft_;
  Coverage coverage_;
  bool is_changed_ = true;
  bool wants_manifest_ = false;
  std::optional<Record> proposed_;
  uint64_t proposed_ms_ = 0;
  std::optional<Record> committed_;
  bool is_manifest_due_ = false;
  std::optional<backup::Manifest> sealed_;  // its upload has not succeeded yet
  std::optional<backup::Manifest> manifest_;
};

}  // namespace keel::server
