#include <algorithm>
#include <utility>

#include "base/check.h"
#include "kv/command/command.h"
#include "server/node/messages/envelope.h"
#include "tests/sim/node/archive_judge.h"

namespace keel::nodesim {

// The store has a revision before the first write.
CommittedLog::CommittedLog() { points_.front().revision = world_.store().state().revision; }

void CommittedLog::Add(std::span<const raft::Entry> entries) {
  for (const raft::Entry& entry : entries) entries_.try_emplace(entry.index, entry);
}

Index CommittedLog::Advance() {
  for (auto next = entries_.find(last().Next());
       next != entries_.end() && next->first == last().Next(); ++next) {
    const raft::Entry& entry = next->second;
    LogPoint point = points_.back();
    point.has_content = entry.kind == raft::EntryKind::kConfig;
    const auto envelope = entry.kind == raft::EntryKind::kCommand
                              ? node::DecodeEnvelope(entry.payload.view())
                              : std::nullopt;
    if (envelope.has_value()) {
      const auto command = kv::DecodeCommand(envelope->command);
      point.has_content =
          !command.has_value() || !std::holds_alternative<kv::ArchiveRecord>(command->operation);
      world_.term = entry.term;
      world_.now_ms = envelope->monotonic_ms;
      world_.ahead_ms = static_cast<int64_t>(envelope->stamped_ms - envelope->monotonic_ms);
      (void)world_.ApplyBytes(std::string(envelope->command));
      point.time_ms = kv::NextLogTime(point.time_ms, envelope->stamped_ms);
      point.revision = world_.store().state().revision;
    }
    points_.push_back(point);
  }
  // Ignore duplicates here: they are checked when members publish their revisions.
  auto revision = std::make_shared<kv::RevisionEvents>();
  const std::vector<kv::Event> events = std::exchange(world_.events, {});
  for (size_t i = 0; i < events.size(); ++i) {
    revision->revision = events[i].kv.mod;
    revision->events.push_back(events[i]);
    if (i + 1 < events.size() && events[i + 1].kv.mod == revision->revision) continue;
    (void)revision_history_.Add(std::exchange(revision, std::make_shared<kv::RevisionEvents>()), 0);
  }
  return last();
}

}  // namespace keel::nodesim
