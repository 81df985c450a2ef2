#include "tools/keelctl/commands/cluster/diagnosis.h"

#include <algorithm>
#include <array>
#include <cmath>
#include <functional>
#include <set>

#include "base/text.h"
#include "tools/keelctl/commands/cluster/backups.h"
#include "tools/keelctl/commands/cluster/clocks.h"
#include "tools/keelctl/commands/cluster/space.h"
#include "tools/keelctl/commands/cluster/takeover.h"
#include "tools/keelctl/text/go_text.h"
#include "tools/keelctl/text/shell_command.h"
#include "tools/keelctl/text/units.h"

namespace keel::ctl {
namespace {

using Severity = Finding::Severity;

struct Case {
  const Survey& before;
  const Survey& after;
  const Thresholds& thresholds;
  std::vector<Finding>* findings;

  void Find(Finding finding) const { findings->push_back(std::move(finding)); }
  // Returns the same member in the earlier survey, or null if it is not there.
  [[nodiscard]] const SurveyedMember* Earlier(const SurveyedMember& member) const {
    for (const SurveyedMember& each : before.members) {
      if (each.member.id() == member.member.id() && each.endpoint == member.endpoint) return &each;
    }
    return nullptr;
  }
};

std::string Number(double number) { return Fixed(number, 0); }

// Without a quorum, a replacement takes effect only when the other members are back, and would then
// remove a healthy member. A quorum is proved only by a linearizable read, not by members that
// answer.
std::string AdviceToReplace(const Case& c, const SurveyedMember& member) {
  if (!c.after.read_ms) {
    return "once more than half of the members run; until then, do not replace or remove any "
           "member";
  }
  if (!c.after.HasOwnCa())
    return "with `keelctl member replace " + Hex(member.member.id()) + " NEW-PEER-URL`";
  return "with the join command from `keelctl token create`, adding --replace " +
         ShellQuote(member.name());
}

void CheckMember(const Case& c, const SurveyedMember& member) {
  if (c.after.IsJoining(member)) {
    return c.Find(
        {.severity = Severity::kWarning,
         .name = "member-joining",
         .what = "member " + member.name() + " runs, and is still receiving the cluster's data",
         .meaning = "it serves no clients until it has caught up",
         .advice = "wait; a store of several gigabytes takes minutes"});
  }
  if (member.endpoint.empty()) {
    const std::string how = c.after.HasOwnCa()
                                ? "repeat `keelctl cluster join` on its host"
                                : "start it with --initial-cluster-state=existing and the "
                                  "--initial-cluster-token of the other members";
    c.Find(
        {.name = "member-unstarted",
         .what = "member " + member.name() + " was added and has not started yet",
         .meaning = "the cluster has fewer members than intended, and may survive fewer failures",
         .advice =
             how + "; if it runs, its log says why it cannot join" +
             (c.after.read_ms ? ". Or run `keelctl member remove " + Hex(member.member.id()) + "`"
                              : "")});
    return;
  }
  const std::string what =
      "member " + member.name() + " at " + member.endpoint + " does not answer: " + member.reason;
  if (c.after.IsUp(member)) {
    c.Find({.severity = Severity::kWarning,
            .name = "member-unreachable",
            .what = what + ", though other members are connected to it",
            .meaning = "it has stopped within the last 10 seconds, or it cannot be reached from "
                       "here at the address that it advertises",
            .advice = "run this again in 10 seconds; if the member runs, add an endpoint at which "
                      "it answers to --endpoints, or correct its --advertise-client-urls"});
    return;
  }
  const auto voters = static_cast<double>(c.after.voters());
  const double down = voters - static_cast<double>(c.after.voters_up());
  c.Find({.name = "member-down",
          .what = what,
          .meaning = !c.after.HasQuorum() || c.after.AwaitsData()
                         ? "writes have stopped"
                         : "the cluster can lose " +
                               Number(std::max(0.0, std::floor((voters - 1) / 2) - down)) +
                               " more members before writes stop",
          .advice =
              "check its process, its log and the network to it; if its disk is lost, replace it " +
              AdviceToReplace(c, member)});
}

void CheckMembers(const Case& c) {
  for (const SurveyedMember& each : c.after.members) {
    if (!each.answers) CheckMember(c, each);
    if (each.metrics.ValueOr("keel_catching_up", 0) == 0) continue;
    c.Find({.severity = Severity::kWarning,
            .name = "member-catching-up",
            .what = "member " + each.name() + " is new or was not stopped cleanly",
            .meaning = "it serves no keys until it has caught up with a leader",
            .advice = "wait; if the cluster has no leader, start the other members"});
  }
}

void CheckQuorum(const Case& c) {
  if (!c.after.HasQuorum()) {
    c.Find(
        {.name = "no-quorum",
         .what = Number(static_cast<double>(c.after.voters_up())) + " of " +
                 Number(static_cast<double>(c.after.voters())) + " voters answer",
         .meaning = "nothing can be written, and reads that must be current fail",
         .advice =
             "if no member answers, first check your own endpoints, certificates and network. Then "
             "start the lost members again with their data directories, and remove none: no data "
             "is lost. If that is impossible, run `keelctl restore --dry-run`: it compares what is "
             "left with the archive, and names the host on which to restore. "
             "docs/guides/backup.md has the steps"});
  } else if (c.after.AwaitsData()) {
    c.Find(DiagnoseAwaitedData(c.after));
  } else if (!c.after.HasLeader() || (c.after.leader() == nullptr && !c.after.read_ms)) {
    c.Find({.name = "no-leader",
            .what = "there is no leader",
            .meaning = "writes wait until one is elected",
            .advice = "wait a few seconds; if it persists, check the network between the members "
                      "and their disks"});
  } else if (!c.after.read_ms && !c.after.HasMetric("keel_fenced")) {
    c.Find({.name = "reads-fail",
            .what = "a linearizable read failed: " + c.after.read_reason,
            .meaning = "the leader does not hear from a majority in time",
            .advice = "check the network between the members and the load on them"});
  }
}

void CheckAlarms(const Case& c) {
  std::set<std::pair<int, uint64_t>> seen;
  for (const auto& alarm : c.after.alarms) {
    if (!seen.insert({alarm.alarm(), alarm.memberid()}).second) continue;
    if (alarm.alarm() == etcdserverpb::CORRUPT && alarm.memberid() == 0) {
      c.Find({.name = "alarm-corrupt",
              .what = "a client has raised CORRUPT, as `keelctl migrate --switch` does in etcd",
              .meaning = "writes are refused; another cluster has probably taken over",
              .advice = "use that cluster; run `keelctl alarm disarm` only if it takes no writes"});
    } else if (alarm.alarm() == etcdserverpb::CORRUPT) {
      c.Find({.name = "alarm-corrupt",
              .what = "member " + Hex(alarm.memberid()) + " has raised CORRUPT",
              .meaning = "members hold different data; writes are refused",
              .advice =
                  "compare `keelctl endpoint hashkv --cluster`, replace the member that differs, "
                  "then `keelctl alarm disarm`"});
    } else {
      c.Find({.name = "alarm-nospace",
              .what = "member " + Hex(alarm.memberid()) + " has raised NOSPACE",
              .meaning = "writes that need space are refused; deletes still work",
              .advice = "delete keys (`keelctl tree` shows which are large), lower the setting "
                        "max-kept-history-bytes, free disk space, or raise quota-backend-bytes if "
                        "it is set; the alarm then ends by itself, unless a client has raised it"});
    }
  }
}

void CheckSpace(const Case& c) {
  for (Finding& each : DiagnoseSpace(c.after)) c.Find(std::move(each));
  for (const SurveyedMember& each : c.after.members) {
    const double quota = QuotaBytes(each);
    const double used = UsedBytes(each);
    if (!each.answers || quota <= 0 || used < quota * c.thresholds.quota_part) continue;
    c.Find({.severity = Severity::kWarning,
            .name = "near-quota",
            .what = "member " + each.name() + " uses " + HumanBytes(static_cast<uint64_t>(used)) +
                    ", " + Number(100 * used / quota) + "% of its quota of " +
                    HumanBytes(static_cast<uint64_t>(quota)),
            .meaning = "at 100% writes are refused",
            .advice = "`keelctl tree` shows what uses the space; delete keys, or raise "
                      "quota-backend-bytes; `keelctl plan` says when it will be full"});
    return;  // all members store the same data
  }
}

void CheckLag(const Case& c) {
  const SurveyedMember* leader = c.after.leader();
  if (leader == nullptr) return;
  const auto head = static_cast<double>(leader->status.raftappliedindex());
  for (const SurveyedMember& each : c.after.members) {
    // CheckSpace and CheckQuorum name the cause of these lags.
    if (!each.answers || &each == leader || each.metrics.ValueOr("keel_disk_full", 0) != 0 ||
        (c.after.AwaitsData() && c.after.LacksData(each)))
      continue;
    const double behind = head - static_cast<double>(each.status.raftappliedindex());
    const SurveyedMember* earlier = c.Earlier(each);
    // A member that makes no progress while the leader does is worse than one that is far behind.
    const SurveyedMember* leader_earlier = c.Earlier(*leader);
    const bool has_two_surveys = &c.before != &c.after;
    const bool stuck = has_two_surveys && earlier != nullptr && leader_earlier != nullptr &&
                       earlier->answers && behind > 0 &&
                       each.status.raftappliedindex() == earlier->status.raftappliedindex() &&
                       static_cast<double>(leader_earlier->status.raftappliedindex()) >
                           static_cast<double>(earlier->status.raftappliedindex());
    if (behind < c.thresholds.lag_entries && !stuck) continue;
    c.Find({.name = "member-lags",
            .what = "member " + each.name() + " is " + Number(behind) +
                    " entries behind the leader" + (stuck ? " and makes no progress" : ""),
            .meaning = "its serializable reads return old data, and it cannot become the leader",
            .advice = "check its disk, its CPU and the network between it and " + leader->name()});
  }
}

void CheckDisk(const Case& c) {
  constexpr std::string_view kSync = "etcd_disk_wal_fsync_duration_seconds";
  constexpr double kEnoughSyncs = 10;  // with fewer, a single slow sync is the 90th percentile
  for (const SurveyedMember& each : c.after.members) {
    const SurveyedMember* earlier = c.Earlier(each);
    if (!each.answers || earlier == nullptr || earlier->metrics.empty()) continue;
    const std::string count = std::string(kSync) + "_count";
    const double syncs = each.metrics.ValueOr(count, 0);
    if (syncs < kEnoughSyncs) continue;
    // If there were too few syncs between the surveys, use all syncs since the start of the member.
    const bool is_busy = syncs - earlier->metrics.ValueOr(count, 0) >= kEnoughSyncs;
    const auto slow = each.metrics.Quantile(kSync, 0.9, is_busy ? &earlier->metrics : nullptr);
    if (!slow || *slow <= c.thresholds.slow_sync_seconds) continue;
    c.Find({.severity = Severity::kWarning,
            .name = "slow-disk",
            .what = "one in ten syncs of the log of member " + each.name() + " takes " +
                    (std::isinf(*slow) ? "very long" : "up to " + Number(*slow * 1000) + " ms"),
            .meaning = "writes are slow while it leads, and it may cause elections",
            .advice = "put the data directory on a separate disk, or find out what else writes to "
                      "this one"});
  }
}

void CheckNetwork(const Case& c) {
  std::set<std::set<uint64_t>> reported;
  for (const SurveyedMember& each : c.after.members) {
    if (!each.answers) continue;
    for (const auto& [peer, active] : each.metrics.ByLabel("etcd_network_active_peers", "Remote")) {
      const auto found = std::find_if(
          c.after.members.begin(), c.after.members.end(),
          [&id = peer](const SurveyedMember& other) { return Hex(other.member.id()) == id; });
      // A member that is down has its own finding.
      if (active > 0 || found == c.after.members.end() || !found->answers) continue;
      if (!reported.insert({found->member.id(), each.member.id()}).second) continue;
      c.Find({.name = "members-apart",
              .what = "member " + each.name() + " has no connection to member " + found->name() +
                      ", although both can be reached from here",
              .meaning = "they cannot replicate to each other; if more links fail, the cluster may "
                         "lose its leader",
              .advice = "check firewalls and the peer URLs in `keelctl member list`"});
    }
    for (const auto& [peer, seconds] : each.metrics.ByLabel("keel_peer_round_trip_seconds", "To")) {
      if (seconds <= c.thresholds.slow_round_trip_seconds) continue;
      c.Find({.severity = Severity::kWarning,
              .name = "slow-network",
              .what = "a round trip from member " + each.name() + " to " + peer + " takes " +
                      Number(seconds * 1000) + " ms",
              .meaning = "every write waits for a round trip to a majority",
              .advice = "raise --heartbeat-interval and --election-timeout if the members are far "
                        "apart on purpose; otherwise check the network"});
    }
  }
}

void CheckClocks(const Case& c) { DiagnoseClocks(c.after, c.thresholds, c.findings); }

void CheckElections(const Case& c) {
  constexpr std::string_view kChanges = "etcd_server_leader_changes_seen_total";
  for (const SurveyedMember& each : c.after.members) {
    const SurveyedMember* earlier = c.Earlier(each);
    if (!each.answers || earlier == nullptr || !earlier->answers) continue;
    const double changes =
        each.metrics.ValueOr(kChanges, 0) - earlier->metrics.ValueOr(kChanges, 0);
    const auto terms = static_cast<double>(each.status.raftterm()) -
                       static_cast<double>(earlier->status.raftterm());
    if (changes < 1 && terms < 1) continue;
    c.Find({.severity = Severity::kWarning,
            .name = "elections",
            .what = "the leader has changed during the check (term " +
                    std::to_string(earlier->status.raftterm()) + " to " +
                    std::to_string(each.status.raftterm()) + ")",
            .meaning = "writes pause with each change",
            .advice = "if it continues, check for slow disks, an overloaded machine, or an "
                      "election timeout that is too short for the network"});
    return;
  }
}

bool HasDamagedLog(const SurveyedMember& member) {
  return member.metrics.ValueOr("keel_raft_damaged", 0) >= 1;
}

// Only a leader repairs a log, and only voters with an intact log elect one.
std::string AdviceForDamagedLog(const Case& c, const SurveyedMember& member) {
  const std::string replace = "check its disk and replace it " + AdviceToReplace(c, member);
  if (c.after.read_ms) return "leave it running; if it persists, " + replace;
  const auto damaged = std::ranges::count_if(c.after.members, [](const SurveyedMember& each) {
    return !each.member.islearner() && HasDamagedLog(each);
  });
  if (2 * static_cast<size_t>(damaged) < c.after.voters()) {
    return "start the other members, and leave it running: they elect a leader without it. If they "
           "are lost or damaged too, see docs/reference/recovery.md, A damaged log";
  }
  const bool has_intact = static_cast<size_t>(damaged) < c.after.voters();
  return std::string(
             "waiting does not help, because too few voters are intact to elect a leader. ") +
         (has_intact ? "Run `keelctl restore --dry-run`: it names the host on which to restore"
                     : "Stop it, run `keelctl snapshot save --accept-damage` with its --data-dir, "
                       "and restore that file or a newer backup") +
         ". The newest writes may be lost (docs/reference/recovery.md, A damaged log)";
}

void CheckDamage(const Case& c) {
  for (const SurveyedMember& each : c.after.members) {
    const auto has = [&each](const char* metric) { return each.metrics.ValueOr(metric, 0) >= 1; };
    if (has("keel_damaged_value_files")) {
      c.Find({.name = "values-damaged",
              .what = "member " + each.name() + " has damaged values",
              .meaning = "reads and backups that need them fail until a peer has sent a copy",
              .advice = "check its disk, and see docs/reference/recovery.md, Damaged values"});
    }
    if (has("keel_store_damaged") || has("keel_raft_state_lost")) {
      c.Find({.name = "store-damaged",
              .what = "member " + each.name() + " has a damaged or incomplete store",
              .meaning = "it needs a new one from a healthy leader, or else from the archive",
              .advice = "wait, and check its disk; only if its log says store_rebuild_failed, run "
                        "`keelctl restore` "
                        "(docs/reference/recovery.md, A damaged store)"});
    }
    if (!HasDamagedLog(each)) continue;
    c.Find({.name = "log-damaged",
            .what = "the log of member " + each.name() +
                    " has lost entries that it may have acknowledged",
            .meaning = "it neither votes nor acknowledges until the leader has repaired it",
            .advice = AdviceForDamagedLog(c, each)});
  }
}

void CheckHashes(const Case& c) {
  for (const SurveyedMember& a : c.after.members) {
    for (const SurveyedMember& b : c.after.members) {
      const double index = a.metrics.ValueOr("keel_state_hash_index", 0);
      if (&a >= &b || index == 0) continue;
      if (index != b.metrics.ValueOr("keel_state_hash_index", 0)) continue;
      if (a.metrics.ValueOr("keel_state_hash", 0) == b.metrics.ValueOr("keel_state_hash", 0)) {
        continue;
      }
      c.Find({.name = "state-differs",
              .what = "members " + a.name() + " and " + b.name() +
                      " hold different data as of entry " + Number(index),
              .meaning = "one of them has wrong data, and its answers cannot be trusted",
              .advice = "compare with a third (`keelctl endpoint hashkv --cluster`) and replace "
                        "the one that differs"});
    }
  }
}

void CheckIdentity(const Case& c) {
  std::set<uint64_t> clusters;
  std::set<std::string> versions;
  for (const SurveyedMember& each : c.after.members) {
    if (!each.answers) continue;
    clusters.insert(each.status.header().cluster_id());
    versions.insert(each.status.version());
  }
  for (const SurveyedMember& each : c.after.foreign_endpoints) {
    clusters.insert(each.status.header().cluster_id());
  }
  if (clusters.size() > 1) {
    c.Find({.name = "two-clusters",
            .what = "the endpoints or the members report different cluster ids",
            .meaning = "this may be split brain: a client may read from one and write to the other",
            .advice =
                "after a restore, stop the old members or let them join the new cluster; otherwise "
                "check "
                "--endpoints, and --initial-cluster-token and the client URLs of the members"});
  }
  if (versions.size() > 1) {
    c.Find({.severity = Severity::kWarning,
            .name = "versions-differ",
            .what = "members run different versions: " + Join(versions, ", "),
            .meaning = "this is normal during an upgrade",
            .advice = "finish the upgrade, one member at a time"});
  }
}

void CheckSize(const Case& c) {
  const size_t voters = c.after.voters();
  if (voters == 0 || voters % 2 == 1 || !c.after.has_list) return;
  c.Find({.severity = Severity::kWarning,
          .name = "even-size",
          .what = "the cluster has " + Number(static_cast<double>(voters)) + " voters",
          .meaning = "it tolerates no more failures than with one voter fewer",
          .advice = "add a member, or remove one"});
}

void CheckResources(const Case& c) {
  for (const SurveyedMember& each : c.after.members) {
    const double open = each.metrics.ValueOr("process_open_fds", 0);
    const double bound = each.metrics.ValueOr("process_max_fds", 0);
    if (bound > 0 && open >= bound * c.thresholds.descriptors_part) {
      c.Find({.severity = Severity::kWarning,
              .name = "descriptors",
              .what = "member " + each.name() + " has " + Number(open) + " of " + Number(bound) +
                      " file descriptors open",
              .meaning = "at the limit it refuses new connections",
              .advice = "raise LimitNOFILE of its service, or find out which client opens so many "
                        "connections"});
    }
    constexpr double kPendingBytesMax = 64.0 * 1024 * 1024;
    const double pending = each.metrics.ValueOr("keel_proposals_pending_bytes", 0);
    if (pending >= kPendingBytesMax * c.thresholds.pending_part) {
      c.Find({.severity = Severity::kWarning,
              .name = "overloaded",
              .what = HumanBytes(static_cast<uint64_t>(pending)) +
                      " of writes are waiting at member " + each.name(),
              .meaning = "at 64 MiB it refuses new ones (RESOURCE_EXHAUSTED)",
              .advice = "send fewer or smaller writes, or use faster disks"});
    }
  }
}

void CheckBackups(const Case& c) {
  for (Finding& each : DiagnoseBackups(c.after)) c.Find(std::move(each));
}

void CheckStandby(const Case& c) { DiagnoseTakeover(c.after, c.findings); }

void CheckHistory(const Case& c) {
  const SurveyedMember* leader = c.after.leader();
  if (leader == nullptr || leader->metrics.empty()) return;
  const double kept = leader->metrics.ValueOr("etcd_debugging_mvcc_current_revision", 0) -
                      leader->metrics.ValueOr("etcd_debugging_mvcc_compact_revision", 0);
  const double bytes = static_cast<double>(leader->status.dbsize()) - UsedBytes(*leader);
  if (kept < c.thresholds.history_revisions || bytes < c.thresholds.history_bytes) return;
  c.Find({.severity = Severity::kWarning,
          .name = "long-history",
          .what = HumanCount(kept) + " revisions of history are kept",
          .meaning = "they use space on every disk",
          .advice = "run `keelctl compaction REVISION`, or lower auto-compaction-retention"});
}

constexpr std::array<void (*)(const Case&), 17> kChecks = {
    CheckQuorum,  CheckMembers,   CheckAlarms,  CheckDamage,  CheckHashes, CheckIdentity,
    CheckNetwork, CheckLag,       CheckSpace,   CheckDisk,    CheckClocks, CheckElections,
    CheckSize,    CheckResources, CheckStandby, CheckHistory, CheckBackups};

}  // namespace

std::vector<Finding> Diagnose(const Survey& before, const Survey& after,
                              const Thresholds& thresholds) {
  // Any other advice would bring the old cluster back, or take a member of the new one for lost.
  if (!after.ReplacedBy().empty()) return {DiagnoseReplaced(after)};
  std::vector<Finding> findings;
  const Case c{.before = before, .after = after, .thresholds = thresholds, .findings = &findings};
  for (const auto check : kChecks) check(c);
  std::stable_sort(findings.begin(), findings.end(), [](const Finding& a, const Finding& b) {
    return a.severity == Severity::kFault && b.severity != Severity::kFault;
  });
  return findings;
}

size_t CheckCount() { return kChecks.size(); }

}  // namespace keel::ctl
