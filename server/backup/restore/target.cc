#include "server/backup/restore/target.h"

#include <algorithm>
#include <optional>
#include <string>
#include <utility>
#include <variant>

#include "base/numbers.h"
#include "base/timestamp.h"
#include "kv/command/command.h"
#include "kv/command/traits.h"
#include "raft/types.h"
#include "server/backup/archive/archive_reader.h"
#include "server/node/messages/envelope.h"

namespace keel::restore {

namespace {

uint64_t RevisionsAtMost(const backup::ArchivedEntry& entry) {
  if (static_cast<raft::EntryKind>(entry.kind) != raft::EntryKind::kCommand) return 0;
  const auto envelope = node::DecodeEnvelope(entry.payload);
  if (!envelope.has_value()) return 0;
  const auto command = kv::DecodeCommand(envelope->command);
  return command.has_value() ? kv::TraitsOfCommand(command->operation).revisions_max : 0;
}

void AddTime(Index index, const kv::TimeStamp& stamp, backup::TimeRecord* times) {
  if (index <= times->index) return;
  if (auto found = times->clock.Advance(stamp); found.has_value()) {
    found->index = index.Prev();
    found->revision = times->revision;  // only a replay would show the exact one
    times->jumps.Add(*found);
  }
  times->index = index;
}

void AddSegmentTimes(const backup::Segment& segment, backup::TimeRecord* times) {
  Index index = segment.header.previous.index;
  for (const backup::ArchivedEntry& entry : segment.entries) {
    index = index.Next();
    if (static_cast<raft::EntryKind>(entry.kind) != raft::EntryKind::kCommand) continue;
    if (const auto envelope = node::DecodeEnvelope(entry.payload); envelope.has_value()) {
      AddTime(index, {entry.term, envelope->stamped_ms, envelope->monotonic_ms}, times);
    }
  }
  times->revision = std::max(times->revision, segment.trailer.revision);
}

}  // namespace

Result<Target> FindTimeTarget(uint64_t time_ms, const backup::Archive& archive,
                              const Clock& clock) {
  backup::TimeRecord times = archive.manifest.times;
  for (const backup::ObjectId& object : archive.after_manifest) {
    const Result<backup::Segment> segment = backup::ReadSegment(archive, object);
    if (segment.status().code() == Code::kNotFound) continue;  // its whole segment follows
    KEEL_RETURN_IF_ERROR(segment.status());
    AddSegmentTimes(*segment, &times);
  }
  KEEL_ASSIGN_OR_RETURN(
      const kv::TimeJumps::Span span,
      times.jumps.Find(
          {.time_ms = time_ms, .end_ms = times.clock.time_ms, .caller_ms = clock.WallMs()}));
  return Target{.kind = Target::Kind::kTime, .time_ms = time_ms, .span = span.entries};
}

Result<std::vector<const backup::Base*>> BasesBefore(const Target& target,
                                                     const backup::Catalogue& catalogue) {
  const bool is_time = target.kind == Target::Kind::kTime;
  std::vector<const backup::Base*> bases;
  for (const backup::Base& base : catalogue.RecentBases()) {
    const bool is_behind =
        (is_time && !target.IncludesByTime(base.at.index, base.at.time_ms)) ||
        (target.kind == Target::Kind::kRevision && base.at.revision > target.revision);
    if (is_behind) continue;
    if (!bases.empty() && catalogue.EndAfter(*bases.back()).index < base.at.index) bases.clear();
    bases.push_back(&base);
  }
  std::ranges::reverse(bases);
  if (!bases.empty()) return bases;
  std::string before;
  for (const backup::Base& base : catalogue.DailyBases()) {
    const backup::BasePosition& at = base.at;
    if (is_time ? at.time_ms == target.time_ms : at.revision == target.revision)
      return std::vector{&base};
    if (before.empty() || (is_time ? at.time_ms < target.time_ms : at.revision < target.revision)) {
      before = "; before that only daily bases can be restored, such as revision " +
               std::to_string(at.revision.value()) + ", " + FormatTimestamp(at.time_ms);
    }
  }
  if (!catalogue.ancestors.empty()) {
    const std::string parent = HexNumber(catalogue.ancestors.back().cluster_id);
    before += "; this cluster was restored from the cluster " + parent +
              ", so for an earlier moment add /" + parent + " to the address of its archive";
  }
  if (catalogue.bases.empty())
    return NotFound("the archive contains no base, so nothing can be restored");
  const backup::BasePosition& first = catalogue.RecentBases().front().at;
  return OutOfRange("the archive begins later, at revision " +
                    std::to_string(first.revision.value()) + ", " + FormatTimestamp(first.time_ms) +
                    before + "; choose a later moment, or none for the newest");
}

size_t CountWithin(std::span<const backup::ArchivedEntry> entries, const Target& target,
                   const kv::StoreState& state) {
  size_t count = 0;
  Revision revision = state.revision;
  if (target.kind == Target::Kind::kLatest) return entries.size();
  if (target.kind == Target::Kind::kTime) {
    while (count < entries.size() &&
           target.IncludesByTime(state.applied + (count + 1), entries[count].time_ms)) {
      ++count;
    }
    return count;
  }
  // Stop at the entry that creates the target revision, even if the next one would create none.
  while (count < entries.size() && revision < target.revision) {
    revision = revision + RevisionsAtMost(entries[count]);
    if (revision > target.revision) break;
    ++count;
  }
  return count;
}

}  // namespace keel::restore
