// The catalogue of an archive: the record of what the archive must contain. docs/design/archive.md
// explains the design, and docs/design/backup_format.md has the names and the encoding.
//
// The catalogue is a part of the cluster's replicated state, and each manifest in the archive is a
// copy of it. Its size is bounded (retention.h), because it describes runs of numbered segments and
// not single ones. All types are plain values, which any thread may use.
#pragma once

#include <cstdint>
#include <optional>
#include <set>
#include <span>
#include <string>
#include <string_view>
#include <vector>

#include "base/ids.h"
#include "base/result.h"
#include "kv/command/command.h"
#include "kv/index/state.h"
#include "server/backup/archive/segment_format.h"
#include "server/backup/keys.h"

namespace keel::backup {

// ---- the objects ----

// Names a base, a segment, or one piece of a segment that is not complete yet.
struct ObjectId {
  enum class Kind : uint8_t { kBase, kSegment };
  uint64_t timeline = 0;
  Kind kind = Kind::kSegment;
  uint64_t number = 0;
  uint64_t piece = 0;  // counts from 1; 0: the whole segment

  // The name in the timeline's folder, and the path from the cluster's folder.
  [[nodiscard]] std::string Name() const;
  [[nodiscard]] std::string Path() const;
  [[nodiscard]] static std::optional<ObjectId> Parse(uint64_t timeline, std::string_view name);
  [[nodiscard]] ObjectId Whole() const { return {timeline, kind, number}; }
  friend auto operator<=>(const ObjectId&, const ObjectId&) = default;
};
// Returns the name of the timeline's folder.
[[nodiscard]] std::string TimelineName(uint64_t timeline);
[[nodiscard]] std::optional<uint64_t> ParseTimelineName(std::string_view name);

struct BasePosition {
  Index index;
  Term term;
  Revision revision;
  uint64_t time_ms = 0;
  uint64_t state_hash = 0;  // the store's chain hash

  [[nodiscard]] static BasePosition Of(const kv::StoreState& state) {
    return {state.applied, state.applied_term, state.revision, state.clock.time_ms,
            state.chain_hash};
  }
  friend bool operator==(const BasePosition&, const BasePosition&) = default;
};

struct Base {
  uint64_t timeline = 0;
  uint64_t number = 0;
  BasePosition at;
  uint64_t written_ms = 0;  // by the leader's wall clock
  uint64_t uptime_ms = 0;   // see Catalogue
  uint64_t size_bytes = 0;
  uint64_t raw_bytes = 0;  // before compression
  bool is_lost = false;    // the last check did not find it
  uint64_t key_id = 0;

  [[nodiscard]] ObjectId id() const { return {timeline, ObjectId::Kind::kBase, number}; }
};

// Consecutive entries that one timeline has stored: whole segments, and then the pieces of the next
// one. A new run begins at each base and with each timeline.
struct Run {
  uint64_t timeline = 0;
  uint64_t first = 1;  // the number of its first segment
  uint64_t segments = 0;
  uint64_t pieces = 0;
  ArchivePosition begin;
  ArchivePosition end;
  Revision revision;  // at `end`; a leader that was far behind may have recorded an earlier one
  uint64_t size_bytes = 0;
  uint64_t raw_bytes = 0;
  bool is_lost = false;  // the last check did not find one of its objects

  // Names the run by its first segment, which stays the same while the run grows.
  [[nodiscard]] ObjectId id() const { return {timeline, ObjectId::Kind::kSegment, first}; }
  [[nodiscard]] uint64_t objects() const { return segments + pieces; }
  [[nodiscard]] uint64_t open_number() const { return first + segments; }
  // Requires position < objects().
  [[nodiscard]] ObjectId ObjectAt(uint64_t position) const;
  [[nodiscard]] bool Has(const ObjectId& object) const;
  // Returns the empty run that continues this one. It needs a new timeline if there are pieces.
  [[nodiscard]] Run Next(uint64_t its_timeline) const;
};

// ---- the catalogue ----

// One leadership. It has a random id, and a folder that no other leader writes to.
struct Timeline {
  uint64_t id = 0;
  uint64_t last_serial = 0;  // of its last record in this history
};

// A cluster from which another one was restored or forced.
struct Ancestor {
  uint64_t cluster_id = 0;
  Revision revision;         // that was restored; none if it was forced
  uint64_t restored_ms = 0;  // by the wall clock; 0: unknown
};

// An earlier address of the archive, which does not say yet that the cluster has left it.
struct FormerAddress {
  std::string address;
  uint64_t serial = 0;  // of the first record after the move
  uint64_t uptime_ms = 0;
};

// A time that cannot be restored. It is open if no base follows it yet.
struct Gap {
  ArchivePosition after;
  std::optional<BasePosition> until;
};

// The work of a restore: it unpacks a base, and replays the log up to the next one at most.
struct Stretch {
  const Base* base = nullptr;
  std::span<const Run> runs;

  [[nodiscard]] uint64_t log_bytes() const;
  [[nodiscard]] uint64_t raw_bytes() const { return base->raw_bytes + log_bytes(); }
};

struct Catalogue {
  // ---- whose archive it is ----
  uint64_t cluster_id = 0;  // 0: a restore has made this catalogue, and no leader has used it yet
  uint64_t family_id = 0;   // the first cluster of a line of restores
  std::vector<Ancestor> ancestors;  // the last one is its parent
  // The newest manifests that the other clusters of the family had at the restore. A cluster that
  // has written none since is replaced by this one.
  std::vector<Timeline> replaced;
  std::set<uint64_t> rejected = {};  // the clusters whose takeover an operator has undone
  std::string address;               // empty: the cluster has no archive
  KeyName key = {};  // of the current timeline; earlier ones may have used other derived keys
  std::vector<FormerAddress> former_addresses;
  // The newest value of the setting, which holds for all moments.
  bool has_encryption_at_rest = false;

  // ---- what it holds ----
  std::vector<Timeline> timelines;  // the last one is current, and the others are its ancestors
  uint64_t first_serial = 0;        // earlier records describe other addresses
  uint64_t bases_ended = 0;         // of the current timeline, with or without success
  std::vector<Base> bases;          // sorted by index, like the runs
  std::vector<Run> runs;
  Index start;              // each base before this index restores only its own moment
  bool is_cut_off = false;  // the cluster has gone on after the last run, and has no base yet

  // ---- with the last run, this changes in every record ----
  // The time for which the cluster has had a leader with an archiver, by monotonic clocks. Ages are
  // measured in it, so a wrong wall clock deletes nothing.
  uint64_t uptime_ms = 0;
  kv::ChainHash checkpoint;  // of the leader's state; a replay must get the same

  // These two require a timeline.
  [[nodiscard]] uint64_t timeline() const { return timelines.back().id; }
  [[nodiscard]] uint64_t serial() const { return timelines.back().last_serial; }

  // Returns the runs that follow the position of a base without a gap.
  [[nodiscard]] std::span<const Run> RunsAfter(Index base) const;
  [[nodiscard]] ArchivePosition EndAfter(const Base& base) const;
  // Returns the newest base from which the cluster's newest archived state can be restored, or
  // null.
  [[nodiscard]] const Base* BaseOfEnd() const;
  // Returns the newest state that has a base before it; all zeros if there is no base.
  [[nodiscard]] BasePosition End() const;
  // Returns the bases from the start on.
  [[nodiscard]] std::span<const Base> RecentBases() const;
  [[nodiscard]] std::span<const Base> DailyBases() const;
  [[nodiscard]] std::vector<Gap> Gaps() const;
  [[nodiscard]] Stretch StretchOf(const Base& base) const;
  // Returns the stretch with the longest log among those that have lost nothing, if there is one.
  [[nodiscard]] std::optional<Stretch> LongestStretch() const;
  [[nodiscard]] bool Promises(const ObjectId& object) const;
  [[nodiscard]] uint64_t CountLost() const;
  [[nodiscard]] uint64_t CountSegments() const;
  [[nodiscard]] uint64_t SizeBytes() const;

  // Returns the catalogue of a cluster that a restore or --force-new-cluster makes from this one.
  [[nodiscard]] Catalogue OfSuccessor() const;
};

// Returns whether the timelines include the record with this serial number.
[[nodiscard]] bool Includes(std::span<const Timeline> timelines, const Timeline& record);
// Returns FAILED_PRECONDITION unless these keys may read the archive.
[[nodiscard]] Status CheckKey(const Catalogue& catalogue, const Keys& keys);
// The same for a leader that continues the archive. One derived key may follow another.
[[nodiscard]] Status CheckMayContinue(const Catalogue& catalogue, const Keys& keys);

[[nodiscard]] kv::ArchiveRecord EncodeCatalogue(const Catalogue& catalogue);
// An empty record gives an empty catalogue.
[[nodiscard]] Result<Catalogue> DecodeCatalogue(const kv::ArchiveRecord& record);
// Returns nothing if the record is not one of a catalogue.
[[nodiscard]] std::optional<kv::ChainHash> DecodeCheckpoint(const kv::ArchiveRecord& record);

// ---- rehearsals ----

// Times are on the wall clocks of the members; 0 means never.
struct Rehearsals {
  uint64_t first_serial = 0;  // of the catalogue that they have tried
  uint64_t claimed_ms = 0;    // a member has begun one, which has not ended yet
  NodeId claimed_by;
  uint64_t passed_ms = 0;
  uint64_t failed_ms = 0;
  bool has_failed = false;  // the last one
  Index through;            // the last one has read all objects up to this entry
  Index damaged_through;    // the same of the last one that has failed
  Revision revision;
  // The last one that has passed took this long, without its pauses, for so many raw bytes.
  uint64_t took_ms = 0;
  uint64_t raw_bytes = 0;
  std::vector<ObjectId> damaged = {};  // the ids of the bases and runs that it could not read

  [[nodiscard]] bool IsDamaged(const ObjectId& id) const;
  // Takes a base or a run.
  [[nodiscard]] bool IsUnreadable(const auto& part) const {
    return part.is_lost || IsDamaged(part.id());
  }
};
// Returns the number of bases and runs that are lost or damaged.
[[nodiscard]] uint64_t CountUnreadable(const Catalogue& catalogue, const Rehearsals& rehearsals);
[[nodiscard]] std::string EncodeRehearsals(const Rehearsals& rehearsals);
// Returns none if the bytes are about another archive than the catalogue's.
[[nodiscard]] Rehearsals DecodeRehearsals(std::string_view bytes, const Catalogue& catalogue);

struct RestoreCost {
  uint64_t time_ms = 0;  // 0: no rehearsal has measured the speed yet
  uint64_t disk_bytes = 0;
};
// Estimates a restore of the end of the stretch.
[[nodiscard]] RestoreCost EstimateRestore(const Stretch& stretch, const Rehearsals& rehearsals);

}  // namespace keel::backup
