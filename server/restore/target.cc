#include "server/restore/target.h"

#include <algorithm>
#include <optional>
#include <string>
#include <utility>
#include <variant>

#include "backup/archive/position_record.h"
#include "base/numbers.h"
#include "base/timestamp.h"
#include "kv/command/command.h"
#include "raft/types.h"
#include "server/node/messages/envelope.h"

namespace keel::restore {

namespace {

uint64_t RevisionsAtMost(const backup::ArchivedEntry& entry) {
  if (static_cast<raft::EntryKind>(entry.kind) != raft::EntryKind::kCommand) return 0;
  const auto envelope = node::DecodeEnvelope(entry.payload);
  if (!envelope.has_value()) return 0;
  const auto command = kv::DecodeCommand(envelope->command);
  if (!command.has_value()) return 0;
  // These two can create any number.
  if (std::holds_alternative<kv::CopyOp>(command->operation) ||
      std::holds_alternative<kv::PromoteOp>(command->operation)) {
    return INT64_MAX;
  }
  const auto* revoke = std::get_if<kv::LeaseRevokeOp>(&command->operation);
  return revoke == nullptr ? 1 : revoke->ids.size();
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

// Adds the times of the segments that follow `after` without a gap.
Status AddSegmentTimes(Index after, const TimeSearch& search, backup::TimeRecord* times) {
  for (backup::SegmentQueue queue(search.source, search.catalogue->ChainBehind(after));
       !queue.empty();) {
    KEEL_RETURN_IF_ERROR(search.on_progress());
    backup::SegmentObject object;
    const Result<backup::Segment> segment = queue.Take(&object);
    // The restore reports the damage if it needs this segment.
    if (segment.status().code() == Code::kDataLoss) continue;
    KEEL_RETURN_IF_ERROR(segment.status());
    Index index = segment->header.previous.index;
    for (const backup::ArchivedEntry& entry : segment->entries) {
      index = index.Next();
      if (static_cast<raft::EntryKind>(entry.kind) != raft::EntryKind::kCommand) continue;
      if (const auto envelope = node::DecodeEnvelope(entry.payload); envelope.has_value()) {
        AddTime(index, {entry.term, envelope->stamped_ms, envelope->monotonic_ms}, times);
      }
    }
    times->revision = std::max(times->revision, segment->trailer.revision);
  }
  return {};
}

}  // namespace

Result<Target> FindTimeTarget(uint64_t time_ms, const TimeSearch& search) {
  auto read = backup::ReadTip(search.source.store, *search.catalogue);
  if (read.status().code() != Code::kDataLoss) KEEL_RETURN_IF_ERROR(read.status());
  const backup::Tip tip = read.value_or(std::nullopt).value_or(backup::Tip());
  backup::TimeRecord times = tip.times;
  if (!times.index.IsNone()) KEEL_RETURN_IF_ERROR(AddSegmentTimes(times.index, search, &times));
  for (const backup::BaseObject& base : search.catalogue->bases) {
    if (base.index <= times.index && !times.index.IsNone()) continue;
    // The name of a base has no monotonic clock, so the time before and after it is a pause.
    AddTime(base.index, {.time_ms = base.time_ms}, &times);
    times.revision = base.revision;
    KEEL_RETURN_IF_ERROR(AddSegmentTimes(base.index, search, &times));
  }
  const uint64_t idle_until_ms = times.index == tip.times.index ? tip.whole_until_ms : 0;
  KEEL_ASSIGN_OR_RETURN(const kv::TimeJumps::Span span,
                        times.jumps.Find({.time_ms = time_ms,
                                          .end_ms = std::max(times.clock.time_ms, idle_until_ms),
                                          .caller_ms = search.clock->WallMs()}));
  return Target{.kind = Target::Kind::kTime, .time_ms = time_ms, .span = span.entries};
}

Result<std::vector<backup::BaseObject>> BasesBefore(const Target& target,
                                                    const backup::Catalogue& catalogue) {
  std::vector<backup::BaseObject> bases;
  for (const backup::BaseObject& base : catalogue.bases) {
    const bool is_behind =
        (target.kind == Target::Kind::kTime && !target.IncludesByTime(base.index, base.time_ms)) ||
        (target.kind == Target::Kind::kRevision && base.revision > target.revision);
    if (!is_behind) bases.push_back(base);
  }
  std::ranges::reverse(bases);
  if (!bases.empty()) return bases;
  std::string before;
  for (const backup::BaseObject& base : catalogue.old_bases) {
    const bool is_time = target.kind == Target::Kind::kTime;
    if (is_time ? base.time_ms == target.time_ms : base.revision == target.revision)
      return std::vector{base};
    if (before.empty() ||
        (is_time ? base.time_ms < target.time_ms : base.revision < target.revision)) {
      before = "; before that only daily bases can be restored, such as revision " +
               std::to_string(base.revision.value()) + ", " + FormatTimestamp(base.time_ms);
    }
  }
  if (catalogue.parent.has_value()) {
    before += "; this cluster was restored from the cluster " +
              HexNumber(catalogue.parent->cluster_id) + ", so for an earlier moment add /" +
              HexNumber(catalogue.parent->cluster_id) + " to the address of its archive";
  }
  if (catalogue.bases.empty())
    return NotFound("the archive contains no base, so nothing can be restored");
  const backup::BaseObject& first = catalogue.bases.front();
  return OutOfRange("the archive begins later, at revision " +
                    std::to_string(first.revision.value()) + ", " + FormatTimestamp(first.time_ms) +
                    before);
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
