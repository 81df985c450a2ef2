// Lists the content of an archive by the names of its objects. docs/design/backup_format.md has the
// names.
//
// No object is ever replaced: each name ends with the term of the leader that wrote it, and the
// time of that. A checksum follows, so that a damaged listing cannot make a segment seem to cover
// others. There is no other list of the objects. Only ListCatalogue() reads the store, and any
// thread may call these functions.
#pragma once

#include <cstdint>
#include <optional>
#include <set>
#include <string>
#include <string_view>
#include <vector>

#include "backup/store/object_store.h"
#include "base/ids.h"

namespace keel::backup {

// The part of a name that makes it unique.
struct Stamp {
  Term term;                // of the leader that wrote the object; none for other writers
  uint64_t written_ms = 0;  // by the writer's wall clock

  friend auto operator<=>(const Stamp&, const Stamp&) = default;
};

struct BaseObject {
  Index index;
  Term term;
  Revision revision;
  uint64_t time_ms = 0;
  std::string name;
  uint64_t size_bytes = 0;
  Stamp stamp;
};
struct SegmentObject {
  Index first;
  Index last;
  std::string name;
  uint64_t size_bytes = 0;
  Stamp stamp;
};

struct GapObject {
  Index behind;
  std::string name;
};

struct TipObject {
  Index index;
  Stamp stamp;
  std::string name;
};

struct RehearsalObject {
  Stamp stamp;
  Revision revision;
  bool has_passed = false;
  std::string name;
};

// Says that --restore-from has made this cluster from the archive of another one.
struct ParentObject {
  uint64_t cluster_id = 0;
  Stamp stamp;
  Revision revision;        // that was restored
  Revision first_revision;  // of this cluster
  uint64_t founders = 0;    // see HashFounders() in server/restore/initial_cluster.h
};

struct BasePosition {
  Index index;
  Term term;
  Revision revision;
  uint64_t time_ms = 0;
};
[[nodiscard]] std::string BaseName(const BasePosition& place, const Stamp& stamp);
struct IndexRange {
  Index first;
  Index last;

  friend bool operator==(const IndexRange&, const IndexRange&) = default;
};
[[nodiscard]] std::string SegmentName(const IndexRange& range, const Stamp& stamp);
[[nodiscard]] std::string GapName(Index behind, const Stamp& stamp);
[[nodiscard]] std::string TipName(Index index, const Stamp& stamp);
// The objects with these three names are empty. A start says that the retention has given up all
// entries up to the base with this index.
[[nodiscard]] std::string StartName(Index base, const Stamp& stamp);
[[nodiscard]] std::string RehearsalName(Revision revision, bool has_passed, const Stamp& stamp);
[[nodiscard]] std::string ParentName(const ParentObject& parent);
// This empty object says that the entry has ended the archive, or given it another address.
[[nodiscard]] std::string MovedName(Index entry, const Stamp& stamp);
// These two are empty too; see ownership.h.
[[nodiscard]] std::string ClaimName(uint64_t owner, const Stamp& stamp);
[[nodiscard]] std::string OwnerName(uint64_t owner, const Stamp& stamp);
// Returns nothing if the name is not that of an archive's object.
[[nodiscard]] std::optional<Stamp> StampOf(std::string_view name);
// Returns a text that sorts before the names of the tips, and of the segments that begin after the
// index.
[[nodiscard]] std::string NameBeforeSegmentsAfter(Index index);

struct Catalogue {
  std::vector<BaseObject> bases;        // sorted by index
  std::vector<SegmentObject> segments;  // sorted by first index, then by last
  std::vector<GapObject> gaps;          // sorted by index
  // Segments that begin right after a noted gap. A deposed leader wrote them late, and the entries
  // after the gap do not continue them, so readers ignore them.
  std::vector<SegmentObject> late;
  // Bases before the start, oldest first. No segments follow them, so each restores one moment.
  std::vector<BaseObject> old_bases;
  std::optional<TipObject> tip;  // the newest one
  // The newest rehearsal that has passed, and the newest one that has failed.
  std::optional<RehearsalObject> passed_rehearsal;
  std::optional<RehearsalObject> failed_rehearsal;
  std::optional<ParentObject> parent;
  Index moved;  // the last entry of a MovedName; if it is archived, the cluster has come back
  std::set<uint64_t> claims;
  std::set<uint64_t> owners;
  std::string owner_name;  // of any owner note
  // Objects that no reader needs: those before the start, and notes that have a successor.
  std::vector<std::string> obsolete_names;
  std::vector<std::string> unknown_names;  // names that no object of an archive has
  size_t objects = 0;
  uint64_t size_bytes = 0;

  [[nodiscard]] static Catalogue Of(const std::vector<ObjectInfo>& objects);
  // Changes the catalogue as a start at this index would.
  void StartAt(Index base);

  // Returns the fewest segments that continue without a gap after `index`; each is the one that
  // reaches farthest.
  [[nodiscard]] std::vector<SegmentObject> ChainBehind(Index index) const;
  // Returns the ranges of the log that the segments cover, ascending and disjoint.
  [[nodiscard]] std::vector<IndexRange> CoveredRanges() const;
  // Returns the base with the greatest index, or null.
  [[nodiscard]] const BaseObject* Newest() const { return bases.empty() ? nullptr : &bases.back(); }
  [[nodiscard]] const BaseObject* BaseAt(Index index) const;
  [[nodiscard]] bool HasGapNote(Index behind) const;
  // Returns the entries after `end` that the tip says were archived.
  [[nodiscard]] std::optional<IndexRange> LostAfter(Index end) const;
};

// Lists the objects whose names sort after `after`.
[[nodiscard]] Result<Catalogue> ListCatalogue(ObjectStore* store, const std::string& after = "");

}  // namespace keel::backup
