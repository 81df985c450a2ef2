#include "tools/keelctl/commands/cluster/backups.h"

#include <algorithm>

#include "tools/keelctl/text/units.h"

namespace keel::ctl {
namespace {

// A daily snapshot may be late, or fail once.
constexpr double kSnapshotAgeSecondsMax = 2 * 86'400;
// A rehearsal may take as long as its interval, and at least this long.
constexpr double kRehearsalGraceSecondsMin = 3'600;

void CheckSnapshots(const Survey& survey, const Backups& backups, std::vector<Finding>* findings) {
  // A member that does not answer may have served the snapshots.
  if (backups.without_archive.size() < survey.members.size()) return;
  // A member without its store does not know the settings.
  if (survey.HasMetric("keel_raft_state_lost")) return;
  // A standby is itself a copy of its source.
  if (survey.members.front().metrics.ValueOr("keel_standby", 0) != 0) return;
  const double age_seconds = backups.now_seconds - backups.snapshot_seconds;
  if (backups.snapshot_seconds != 0 && age_seconds <= kSnapshotAgeSecondsMax) return;
  findings->push_back(
      {.severity = Finding::Severity::kWarning,
       .name = kNoBackup,
       .what = "the cluster has no archive, and " +
               (backups.snapshot_seconds == 0
                    ? "no member has served a snapshot since its start"
                    : "the newest snapshot is " + HumanSeconds(age_seconds) + " old"),
       .meaning = "if the disks of all members are lost, there may be nothing recent to restore",
       .advice = "run `keelctl settings set archive s3://BUCKET/PREFIX`, or run `keelctl snapshot "
                 "save` every day; docs/guides/backup.md has the steps"});
}

void CheckArchivers(const Survey& survey, std::vector<Finding>* findings) {
  for (const SurveyedMember& each : survey.members) {
    const std::string read_log = "event=archive_failed in the log of " + each.name();
    if (each.metrics.ValueOr("keel_archive_unwritable", 0) != 0) {
      findings->push_back(
          {.severity = Finding::Severity::kWarning,
           .name = "archive-unwritable",
           .what = "member " + each.name() + " cannot write the archive",
           .meaning = "nothing is backed up while this member is the leader",
           .advice =
               "correct the setting archive, or its mount, its key file, its credentials or their "
               "permissions; " +
               read_log + " has the reason"});
    }
    if (each.metrics.ValueOr("keel_restore_flag_outdated", 0) != 0) {
      findings->push_back(
          {.severity = Finding::Severity::kWarning,
           .name = "restore-flag-outdated",
           .what = "--restore-from of member " + each.name() +
                   " does not point to the latest state of the cluster's archive",
           .meaning = "if all disks are lost, the members may restore old data, or refuse to",
           .advice = "set it to the value of the setting archive, and remove --restore-to-time and "
                     "--restore-to-revision; or remove all three"});
    }
    if (each.metrics.ValueOr("keel_archive_alarm", 0) == 0) continue;
    findings->push_back(
        {.name = "archive-behind",
         .what = "the archive is behind: the oldest write that is not archived is " +
                 Fixed(each.metrics.ValueOr("keel_archive_exposure_seconds", 0), 1) + " s old",
         .meaning = "if the cluster is lost now, these writes cannot be restored; the log is "
                    "kept for the archive up to --log-kept-bytes",
         .advice = "check the bucket or the directory, and look for " + read_log});
  }
}

void CheckBases(const SurveyedMember& leader, std::vector<Finding>* findings) {
  if (leader.metrics.ValueOr("keel_archive_base_failed", 0) == 0) return;
  findings->push_back(
      {.severity = Finding::Severity::kWarning,
       .name = "archive-base-failed",
       .what = "the last full snapshot could not be written to the archive",
       .meaning = "the archive grows, and restores get slower and slower",
       .advice = "check the storage's free space and its permissions for multipart uploads; "
                 "event=archive_failed in the log of " +
                 leader.name() + " has the reason"});
}

void CheckWindow(const SurveyedMember& leader, std::vector<Finding>* findings) {
  if (leader.metrics.ValueOr("keel_archive_lost", 0) != 0) {
    findings->push_back(
        {.name = "archive-lost",
         .what = "objects of the archive are missing or damaged",
         .meaning = "some points in time may no longer be restorable; if the latest one is "
                    "affected, the leader writes a new full snapshot",
         .advice = "`keelctl archive verify ADDRESS` names them. Put them back from a copy or from "
                   "the bucket's older versions, and find out what has damaged them"});
  }
  if (const double gaps = leader.metrics.ValueOr("keel_archive_gaps", 0); gaps != 0) {
    findings->push_back(
        {.severity = Finding::Severity::kWarning,
         .name = "archive-gap",
         .what = "the archive has " + (gaps == 1 ? "a gap" : Fixed(gaps, 0) + " gaps"),
         .meaning = "you cannot restore to a time within a gap, only to times before and after it",
         .advice =
             "`keelctl archive status ADDRESS` shows the times. The warning ends when the gap "
             "is older than archive-retention"});
  }
  if (leader.metrics.ValueOr("keel_archive_forked", 0) != 0) {
    findings->push_back(
        {.name = "archive-forked",
         .what = "a copy of this cluster's disks has written to the archive too",
         .meaning = "a restore refuses to choose between the two histories, and nothing old is "
                    "deleted",
         .advice = "stop the copy, and run `keelctl archive drop-fork ADDRESS --timeline OTHER`; "
                   "event=archive_forked in the log of " +
                   leader.name() + " names both timelines"});
  }
}

void CheckAddress(const SurveyedMember& leader, std::vector<Finding>* findings) {
  if (leader.metrics.ValueOr("keel_archive_ambiguous", 0) == 0) return;
  findings->push_back(
      {.severity = Finding::Severity::kWarning,
       .name = "archive-ambiguous",
       .what = "the address of the archive also has the archives of other clusters",
       .meaning = "if one of them has replaced this cluster, both take writes; and a restore needs "
                  "--cluster-id to choose this one",
       .advice =
           "`keelctl archive status ADDRESS` lists them. If one was restored from another, stop "
           "all members of the one that you give up, at once. If this cluster is empty and "
           "you meant to restore, stop it, and restore. Then move the folder of the stopped "
           "cluster away (docs/reference/recovery.md, Several clusters at one address)"});
}

void CheckRehearsals(const Survey& survey, const Backups& backups, std::vector<Finding>* findings) {
  Finding finding{.severity = Finding::Severity::kWarning,
                  .meaning = "no recent test restore shows that the backups work"};
  const double interval = backups.rehearsal_interval_seconds;
  if (interval == 0) {
    finding.name = "rehearsals-off";
    finding.what = "restores are not rehearsed, because archive-rehearsal-interval is 0";
    finding.advice =
        "run `keelctl settings reset archive-rehearsal-interval`, or try `keelctl restore` "
        "yourself regularly";
    return findings->push_back(std::move(finding));
  }
  if (backups.has_rehearsal_failed) {
    finding.name = "rehearsal-failed";
    finding.what = "the last rehearsal of a restore has failed";
    finding.meaning = "the archive may not restore the newest data";
    finding.advice =
        "run `keelctl snapshot save` now, then `keelctl archive verify`; event=rehearsal_failed in "
        "a member's log has the reason. The leader writes a new full snapshot and tries again";
    return findings->push_back(std::move(finding));
  }
  const SurveyedMember& leader = *survey.leader();
  if (backups.restorable_seconds == 0) return;
  const bool has_passed = backups.rehearsal_passed_seconds != 0;
  const double age_seconds =
      backups.now_seconds - (has_passed ? backups.rehearsal_passed_seconds
                                        : leader.metrics.ValueOr("process_start_time_seconds", 0));
  double skipped = 0;
  for (const SurveyedMember& each : survey.members)
    skipped += each.metrics.ValueOr("keel_archive_rehearsals_skipped_total", 0);
  const bool is_late = age_seconds > interval + std::max(interval, kRehearsalGraceSecondsMin);
  if (!is_late && (has_passed || skipped == 0)) return;
  finding.name = "rehearsal-overdue";
  finding.what = "no rehearsal of a restore has passed " +
                 (has_passed ? "for " + HumanSeconds(age_seconds) : "yet");
  if (skipped != 0) finding.what += "; the members have skipped " + Fixed(skipped, 0);
  finding.advice =
      "look for event=rehearsal_skipped in the logs of the members"
      "; a rehearsal needs free disk space and memory for a second copy of the data";
  findings->push_back(std::move(finding));
}

}  // namespace

std::optional<Backups> FindBackups(const Survey& survey) {
  Backups backups;
  for (const SurveyedMember& each : survey.members) {
    const std::optional<double> is_enabled = each.metrics.Find("keel_archive_enabled");
    if (!is_enabled.has_value()) continue;
    (*is_enabled != 0 ? backups.with_archive : backups.without_archive).push_back(each.name());
    backups.now_seconds =
        std::max(backups.now_seconds, each.metrics.ValueOr("keel_clock_seconds", 0));
    backups.snapshot_seconds =
        std::max(backups.snapshot_seconds, each.metrics.ValueOr("keel_snapshot_served_seconds", 0));
  }
  if (backups.with_archive.empty() && backups.without_archive.empty()) return std::nullopt;
  if (const SurveyedMember* leader = survey.leader()) {
    const Metrics& metrics = leader->metrics;
    backups.restorable_seconds = metrics.ValueOr("keel_archive_restorable_seconds", 0);
    backups.oldest_seconds = metrics.ValueOr("keel_archive_oldest_seconds", 0);
    backups.restore_seconds = metrics.ValueOr("keel_archive_restore_seconds", 0);
    backups.restore_disk_bytes = metrics.ValueOr("keel_archive_restore_disk_bytes", 0);
    backups.rehearsal_interval_seconds =
        metrics.ValueOr("keel_archive_rehearsal_interval_seconds", 0);
    backups.rehearsal_passed_seconds = metrics.ValueOr("keel_archive_rehearsal_seconds", 0);
    backups.has_rehearsal_failed = metrics.ValueOr("keel_archive_rehearsal_failed", 0) != 0;
  }
  return backups;
}

std::vector<Finding> DiagnoseBackups(const Survey& survey) {
  std::vector<Finding> findings;
  const std::optional<Backups> backups = FindBackups(survey);
  if (!backups.has_value()) return findings;
  const SurveyedMember* leader = survey.leader();
  if (leader != nullptr && leader->metrics.ValueOr("keel_read_only", 0) != 0) {
    findings.push_back({.severity = Finding::Severity::kWarning,
                        .name = "read-only",
                        .what = "the cluster is read-only",
                        .meaning = "applications cannot write",
                        .advice = "correct the data with --note recovery, and then run `keelctl "
                                  "settings reset read-only`"});
  }
  if (leader != nullptr && leader->metrics.ValueOr("keel_awaits_second_voter", 0) != 0) {
    findings.push_back({.name = "restored-alone",
                        .what = "only the restored member has the cluster's data",
                        .meaning = "the cluster refuses all writes",
                        .advice = "start the other members with their usual flags and empty data "
                                  "directories, or remove them with `keelctl member remove`"});
  }
  if (backups->with_archive.empty()) {
    CheckSnapshots(survey, *backups, &findings);
    return findings;
  }
  CheckArchivers(survey, &findings);
  if (leader != nullptr && leader->metrics.ValueOr("keel_archive_enabled", 0) != 0) {
    CheckBases(*leader, &findings);
    CheckWindow(*leader, &findings);
    CheckAddress(*leader, &findings);
    CheckRehearsals(survey, *backups, &findings);
  }
  return findings;
}

}  // namespace keel::ctl
