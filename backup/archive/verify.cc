#include "backup/archive/verify.h"

#include <algorithm>
#include <map>
#include <optional>
#include <set>
#include <utility>

#include "backup/archive/archive_reader.h"
#include "backup/archive/position_record.h"
#include "backup/snapshot_check.h"
#include "backup/snapshot_reader.h"

namespace keel::backup {

namespace {

// Verifies an archive in one pass.
class Pass {
 public:
  explicit Pass(const VerifyOptions& options) : options_(options) {}

  Result<ArchiveReport> Run() {
    KEEL_ASSIGN_OR_RETURN(catalogue_, ListCatalogue(options_.store));
    // A running leader deletes the tip when it has written newer ones.
    const Result<std::optional<Tip>> tip = ReadTip(options_.store, catalogue_);
    if (catalogue_.bases.empty() && catalogue_.segments.empty()) {
      return NotFound("there is no archive");
    }
    for (const std::string& name : catalogue_.unknown_names) {
      report_.problems.push_back(name + ": this is not the name of an archive object");
    }
    for (const auto* bases : {&catalogue_.old_bases, &catalogue_.bases}) {
      for (const BaseObject& base : *bases) KEEL_RETURN_IF_ERROR(ReadBase(base));
    }
    source_ = {.store = options_.store, .key = options_.key, .cluster_id = report_.cluster_id};
    // The report begins with the first base, even if no segment follows it directly.
    if (!catalogue_.bases.empty()) report_.BeginWith(catalogue_.bases.front());
    for (const IndexRange& covered_range : catalogue_.CoveredRanges()) {
      KEEL_RETURN_IF_ERROR(VerifyRange(covered_range));
    }
    KEEL_RETURN_IF_ERROR(ReadSpares());
    HoldBasesToEntries();
    if (!catalogue_.bases.empty()) report_.EndWith(catalogue_.bases.back());
    KEEL_RETURN_IF_ERROR(ReadGapNotes());
    KEEL_RETURN_IF_ERROR(CheckTip(tip));
    return std::move(report_);
  }

 private:
  Status Count(uint64_t bytes) {
    report_.size_bytes += bytes;
    return options_.on_progress ? options_.on_progress(report_.size_bytes) : Status();
  }
  // Records damage and continues. Returns every other failure to the caller.
  Status Note(const Status& status) {
    if (status.code() != Code::kDataLoss && status.code() != Code::kInvalidArgument) return status;
    report_.problems.emplace_back(status.message());
    return {};
  }

  Status ReadBase(const BaseObject& base) {
    ++report_.bases;
    VerifyOptions options = options_;
    if (options_.on_progress) {
      options.on_progress = [this](uint64_t bytes) {
        return options_.on_progress(report_.size_bytes + bytes);
      };
    }
    const auto found = CheckBase(options, base);
    if (!found.ok()) {
      KEEL_RETURN_IF_ERROR(Note(found.status()));
    } else if (report_.cluster_id != 0 && report_.cluster_id != found->cluster_id) {
      report_.problems.push_back(base.name +
                                 ": it belongs to another cluster than the previous base");
    } else {
      report_.cluster_id = found->cluster_id;
    }
    return Count(base.size_bytes);
  }

  Status Count(const SegmentObject& object) {
    ++report_.segments;
    return Count(object.size_bytes);
  }

  Status VerifyRange(const IndexRange& covered_range) {
    SegmentQueue segments(source_, catalogue_.ChainBehind(covered_range.first.Prev()));
    std::optional<JoinPosition> place;
    for (SegmentObject object; !segments.empty();) {
      auto segment = segments.Take(&object);
      used_.insert(object.name);
      KEEL_RETURN_IF_ERROR(Count(object));
      if (!segment.ok()) {
        KEEL_RETURN_IF_ERROR(Note(segment.status()));
        place.reset();  // continue after the damaged segment
        continue;
      }
      if (report_.cluster_id == 0) report_.cluster_id = segment->header.cluster_id;
      if (!place.has_value()) {
        if (object.first == covered_range.first) BeginRange(*segment);
        place = JoinPosition{.at = segment->header.previous, .knows_chain = true};
      }
      ArchivePosition at = place->at;
      const auto entries = Follow(std::move(*segment), &*place);
      if (!entries.ok()) {
        KEEL_RETURN_IF_ERROR(Note(entries.status()));
        place.reset();
        continue;
      }
      Record(at);
      for (const ArchivedEntry& entry : *entries) {
        Advance(entry, &at);
        Record(at);
      }
      report_.entries += entries->size();
      if (at.index >= report_.end.index) report_.end = at;
    }
    return {};
  }

  // Checks the start of a range. It must follow a base: the first one, or one that was written
  // after a gap.
  void BeginRange(const Segment& first) {
    const ArchivePosition& at = first.header.previous;
    if (catalogue_.bases.empty()) {
      report_.problems.push_back("no base: the entries from index " +
                                 std::to_string(at.index.value() + 1) +
                                 " on cannot be restored without a base");
    }
    const std::optional<ArchiveGap> gap = report_.GapBefore(at);
    if (!gap.has_value()) return;
    if (first.header.begins_chain && catalogue_.BaseAt(at.index) != nullptr) {
      report_.gaps.push_back(*gap);
      return;
    }
    // A deposed leader noted a gap while its successor continued. The next base ends that gap.
    const auto base = std::ranges::lower_bound(catalogue_.bases, at.index, {}, &BaseObject::index);
    const bool is_noted = std::ranges::any_of(catalogue_.late, [&](const SegmentObject& late) {
      return late.first <= gap->missing.first && late.last == at.index;
    });
    if (is_noted && base != catalogue_.bases.end()) {
      report_.gaps.push_back(*report_.GapBefore({.index = base->index, .time_ms = base->time_ms}));
      return;
    }
    report_.problems.push_back(
        "the entries from index " + std::to_string(gap->missing.first.value()) + " to " +
        std::to_string(gap->missing.last.value()) + " are missing: segments were lost");
  }

  // Stores a position if a base or another segment will be compared with it.
  void Record(const ArchivePosition& at) {
    if (wanted_.empty()) {
      for (const SegmentObject& segment : catalogue_.segments) {
        wanted_.push_back(segment.first.Prev());
        wanted_.push_back(segment.last);
      }
      for (const BaseObject& base : catalogue_.bases) wanted_.push_back(base.index);
      std::ranges::sort(wanted_);
    }
    if (std::ranges::binary_search(wanted_, at.index)) passed_[at.index] = at;
  }

  // Reads the remaining segments. A segment that other segments cover must have the same entries as
  // they do. A segment that a deposed leader wrote after a gap only needs to be intact.
  Status ReadSpares() {
    for (const SegmentObject& object : catalogue_.late) {
      KEEL_RETURN_IF_ERROR(Count(object));
      KEEL_RETURN_IF_ERROR(Note(ReadSegment(source_, object).status()));
    }
    for (const SegmentObject& object : catalogue_.segments) {
      if (used_.contains(object.name)) continue;
      const auto segment = ReadSegment(source_, object);
      if (segment.status().code() == Code::kNotFound) continue;  // a running leader has deleted it
      KEEL_RETURN_IF_ERROR(Count(object));
      if (!segment.ok()) {
        KEEL_RETURN_IF_ERROR(Note(segment.status()));
        continue;
      }
      for (const ArchivePosition& at : {segment->header.previous, segment->trailer.last}) {
        const auto passed = passed_.find(at.index);
        if (passed == passed_.end() || passed->second == at) continue;
        report_.problems.push_back(object.name + ": it contradicts another segment at index " +
                                   std::to_string(at.index.value()));
      }
    }
    return {};
  }

  void HoldBasesToEntries() {
    for (const BaseObject& base : catalogue_.bases) {
      const auto passed = passed_.find(base.index);
      if (passed == passed_.end()) continue;
      if (passed->second.term == base.term && passed->second.time_ms == base.time_ms) continue;
      report_.problems.push_back(base.name + ": it contradicts the entries at index " +
                                 std::to_string(base.index.value()));
    }
  }

  // Reads the gap notes. A note at the end of the archive means that nothing follows the gap yet.
  // The other gaps were found before, or a member whose log reached farther back has filled them.
  Status ReadGapNotes() {
    for (const GapObject& object : catalogue_.gaps) {
      const auto note = ReadAgainIfDamaged([&]() -> Result<GapNote> {
        KEEL_ASSIGN_OR_RETURN(const std::string bytes, options_.store->Get(object.name));
        return DecodeGapNote(bytes);
      });
      if (!note.ok()) {
        KEEL_RETURN_IF_ERROR(Note(note.status().WithContext(object.name)));
      } else if (note->cluster_id != report_.cluster_id || note->behind.index != object.behind) {
        report_.problems.push_back(object.name + ": it does not match its name or its cluster");
      } else if (object.behind == report_.end.index &&
                 (report_.gaps.empty() || !report_.gaps.back().IsOpen())) {
        report_.EndOpen();
      }
    }
    return {};
  }

  Status CheckTip(const Result<std::optional<Tip>>& tip) {
    report_.whole_until_ms = report_.end.time_ms;
    if (!tip.ok()) return Note(tip.status());
    if (tip->has_value()) report_.ApplyTip(**tip);
    // Damage also ends the archive early, and it is reported already.
    const std::string lost = DescribeLostEnd(catalogue_, report_.end);
    if (!lost.empty() && report_.problems.empty()) report_.problems.push_back(lost);
    return {};
  }

  const VerifyOptions& options_;
  Catalogue catalogue_;
  SegmentSource source_;
  ArchiveReport report_;
  std::set<std::string> used_;
  std::vector<Index> wanted_;
  std::map<Index, ArchivePosition> passed_;
};

// A deposed leader may write into a gap, whose rest then has no note. Returns whether the range can
// be its work: one leader wrote it, a newer one wrote `next`, and no note shows that it was longer.
bool MayBeDeadEnd(const Catalogue& catalogue, const IndexRange& range, const SegmentObject& next) {
  const std::vector<SegmentObject> chain = catalogue.ChainBehind(range.first.Prev());
  const Term term = chain.front().stamp.term;
  if (chain.back().stamp.term != term || next.stamp.term <= term) return false;
  return std::ranges::none_of(catalogue.gaps, [&](const GapObject& gap) {
    const BaseObject* const base = catalogue.BaseAt(gap.behind);
    const bool follows_newer_base = base != nullptr && base->stamp.term > term;
    return range.last < gap.behind && gap.behind < next.first && !follows_newer_base;
  });
}

}  // namespace

Result<ArchiveReport> VerifyArchive(const VerifyOptions& options) { return Pass(options).Run(); }

Status CheckNoSegmentsAreLost(const VerifyOptions& options, const Catalogue& catalogue,
                              uint64_t since_ms) {
  const std::vector<IndexRange> ranges = catalogue.CoveredRanges();
  for (size_t i = 1; i < ranges.size(); ++i) {
    const Index end = ranges[i - 1].last;
    if (catalogue.HasGapNote(end)) continue;
    SegmentObject next = catalogue.ChainBehind(ranges[i].first.Prev()).front();
    if (next.stamp.written_ms < since_ms) continue;
    SegmentQueue segments({.store = options.store, .key = options.key}, {next});
    KEEL_ASSIGN_OR_RETURN(const Segment segment, segments.Take(&next));
    if (segment.header.begins_chain && MayBeDeadEnd(catalogue, ranges[i - 1], next)) continue;
    return DataLoss("the segments from index " + std::to_string(end.value() + 1) +
                    " on are missing");
  }
  return {};
}

Result<BaseFindings> CheckBase(const VerifyOptions& options, const BaseObject& base) {
  KEEL_ASSIGN_OR_RETURN(const auto source,
                        SnapshotFileReader::Open(options.store, base.name, options.key));
  const auto found = CheckSnapshot(source.get(), [&](const std::string& /*chunk*/) {
    return options.on_progress ? options.on_progress(source->offset()) : Status();
  });
  if (!found.ok()) {
    return found.status().code() == Code::kDataLoss ? found.status().WithContext(base.name)
                                                    : found.status();
  }
  const kv::StoreState& state = found->state;
  if (state.applied != base.index || state.applied_term != base.term ||
      state.revision != base.revision || state.clock.time_ms != base.time_ms) {
    return DataLoss(base.name + ": it holds another state than its name says");
  }
  return BaseFindings{.cluster_id = source->summary().cluster_id, .chain_hash = state.chain_hash};
}

}  // namespace keel::backup
