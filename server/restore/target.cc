#include "server/restore/target.h"

#include <algorithm>
#include <string>
#include <variant>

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

}  // namespace

Result<std::vector<backup::BaseObject>> BasesBefore(const Target& target,
                                                    const backup::Catalogue& catalogue) {
  std::vector<backup::BaseObject> bases;
  for (const backup::BaseObject& base : catalogue.bases) {
    const bool is_behind =
        (target.kind == Target::Kind::kTime && base.time_ms > target.time_ms) ||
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
                   Revision revision) {
  size_t count = 0;
  if (target.kind == Target::Kind::kLatest) return entries.size();
  if (target.kind == Target::Kind::kTime) {
    while (count < entries.size() && entries[count].time_ms <= target.time_ms) ++count;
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
