#include "server/log/recovery_log.h"

#include <string>

#include "server/log/log.h"

namespace keel::server {

// One interruption proves nothing, because a kill for any other reason may hit a batch too.
void LogInterruptedApply(const node::ApplyProgress& found) {
  if (!found.is_running()) return;
  if (found.first != found.last.index) {
    KEEL_LOG(kWarning, "batch_interrupted")
        .Number("first", found.first)
        .Number("last", found.last.index)
        .Text("reason",
              "the last run ended while it applied these entries: this run applies them one at a "
              "time, so that the next start can name one that stops it");
    return;
  }
  LogEvent event("apply_interrupted");
  event.Number("index", found.last.index)
      .Number("term", found.last.term)
      .Number("attempts", found.attempts)
      .Text("reason",
            "the last run ended while it applied this entry: if that repeats, see "
            "docs/reference/recovery.md, An entry that stops the members");
  if (found.attempts > 1) {
    KEEL_LOG(kError, event);
  } else {
    KEEL_LOG(kWarning, event);
  }
}

void LogDamagedRecords(const wal::RecoveryReport& report) {
  if (!report.skipped.empty()) {
    KEEL_LOG(kWarning, "log_damage_skipped")
        .Word("path", report.skipped.front().path)
        .Number("offset", report.skipped.front().offset)
        .Number("places", report.skipped.size())
        .Text("reason",
              "records of the log cannot be read, but this member has applied them: check its "
              "disk. A read or the scrubber will report any value that they held");
  }
  if (const auto& damage = report.damage) {
    KEEL_LOG(kError, "log_entries_lost")
        .Word("path", damage->path)
        .Number("offset", damage->offset)
        .Number("first", damage->first)
        .Number("last", damage->last)
        .Text("reason", damage->reason);
  }
}

void LogDamagedMember(const node::NodeStatus& status) {
  if (status.health != raft::Health::kDamaged) return;
  // A repair needs a majority without this member.
  const bool is_needed = status.config->IsVoter(status.id) && status.config->VoterCount() <= 2;
  const std::string repair = is_needed
                                 ? ", and no leader can be elected without it:"
                                 : " until a leader has sent them again: if no leader is elected,";
  KEEL_LOG(kError, "log_damaged")
      .Text(
          "reason",
          "the log has lost entries that may have been acknowledged, so this member does not vote" +
              repair + " see docs/reference/recovery.md, A damaged log");
}

void LogStoreDamage(const Status& damage) {
  if (damage.ok()) {
    KEEL_LOG(kWarning, "store_rebuilt")
        .Text("reason", "a copy from the leader has replaced the damaged store; check the disk");
  } else {
    KEEL_LOG(kError, "store_damaged").Text("reason", damage.message());
  }
}

void LogNotice(const raft::Notice& notice) {
  if (notice.kind == raft::NoticeKind::kPeerWiped) {
    KEEL_LOG(kError, "peer_wiped")
        .Id("peer", notice.peer)
        .Text("reason", "this peer has lost its data directory: run keelctl member replace");
  } else if (notice.kind == raft::NoticeKind::kDamaged) {
    KEEL_LOG(kError, "log_damaged")
        .Text("reason",
              "this member has lost log entries that it had acknowledged: it does not vote until "
              "the leader has sent them again");
  } else {
    KEEL_LOG(kWarning, "log_healed");
  }
}

void LogVoidRequested(const raft::Position& entry) {
  KEEL_LOG(kWarning, "void_requested")
      .Number("index", entry.index)
      .Number("term", entry.term)
      .Text("reason",
            "this member has not applied the entry's command, and voids it with the next leader: "
            "remove --void-entry once the cluster is healthy");
}

void LogVoided(const raft::Position& entry) {
  KEEL_LOG(kWarning, "entry_voided").Number("index", entry.index).Number("term", entry.term);
}

}  // namespace keel::server
