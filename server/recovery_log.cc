#include "server/recovery_log.h"

#include <glog/logging.h>

#include <string>

#include "base/bytes.h"

namespace keel::server {

namespace {

std::string FormatEntryFields(const raft::Position& entry) {
  return "index=" + std::to_string(entry.index.value()) +
         " term=" + std::to_string(entry.term.value());
}

}  // namespace

// One interruption proves nothing, because a kill for any other reason may hit a batch too.
void LogInterruptedApply(const node::ApplyProgress& found) {
  if (!found.is_running()) return;
  if (found.first != found.last.index) {
    LOG(WARNING) << "event=batch_interrupted first=" << found.first.value()
                 << " last=" << found.last.index.value()
                 << " reason=\"the last run ended while it applied these entries: this run applies "
                    "them one at a time, so that the next start can name one that stops it\"";
    return;
  }
  const std::string line = "event=apply_interrupted " + FormatEntryFields(found.last) +
                           " attempts=" + std::to_string(found.attempts) +
                           " reason=\"the last run ended while it applied this entry: if that "
                           "repeats, see docs/recovery.md, An entry that stops the members\"";
  LOG_IF(WARNING, found.attempts <= 1) << line;
  LOG_IF(ERROR, found.attempts > 1) << line;
}

void LogDamagedRecords(const wal::RecoveryReport& report) {
  if (!report.skipped.empty()) {
    LOG(WARNING)
        << "event=log_damage_skipped path=" << report.skipped.front().path
        << " offset=" << report.skipped.front().offset << " places=" << report.skipped.size()
        << " reason=\"records of the log cannot be read, but this member has applied "
           "them: check its disk. A read or the scrubber will report any value that they held\"";
  }
  if (const auto& damage = report.damage) {
    LOG(ERROR) << "event=log_entries_lost path=" << damage->path << " offset=" << damage->offset
               << " first=" << damage->first.value() << " last=" << damage->last.value()
               << " reason=" << QuoteValue(damage->reason);
  }
}

void LogDamagedMember(const node::NodeStatus& status) {
  if (status.health != raft::Health::kDamaged) return;
  // A repair needs a majority without this member.
  const bool is_needed = status.config->IsVoter(status.id) && status.config->VoterCount() <= 2;
  LOG(ERROR) << "event=log_damaged reason=\"the log has lost entries that may have been "
                "acknowledged, so this member does not vote"
             << (is_needed ? ", and no leader can be elected without it:"
                           : " until a leader has sent them again: if no leader is elected,")
             << " see docs/recovery.md, A damaged log\"";
}

void LogVoidRequested(const raft::Position& entry) {
  LOG(WARNING)
      << "event=void_requested " << FormatEntryFields(entry)
      << " reason=\"this member has not applied the entry's command, and voids it with the "
         "next leader: remove --void-entry once the cluster is healthy\"";
}

void LogVoided(const raft::Position& entry) {
  LOG(WARNING) << "event=entry_voided " << FormatEntryFields(entry);
}

}  // namespace keel::server
