#include "server/process/archive_metrics.h"

#include <optional>

#include "server/backup/s3/address.h"

namespace keel::server {

namespace {

using MetricKind = metrics::Page::Kind;

double SecondsOf(uint64_t ms) { return static_cast<double>(ms) / 1e3; }

void AddLeaderMetrics(const ArchiveCounts& now, metrics::Page* page) {
  const ArchiveCounts::Leader& leader = now.leader;
  page->Add({"keel_archive_restorable_seconds",
             "On the leader: the newest moment that can be restored, in seconds since 1970."},
            SecondsOf(leader.restorable_ms));
  page->Add({"keel_archive_cleaning_postponed",
             "On the leader: 1 if the archive could not be checked, or old objects could not be "
             "deleted, as with object lock."},
            leader.is_cleaning_failing ? 1 : 0);
  page->Add({"keel_archive_base_failed", "On the leader: 1 if its last base has failed."},
            leader.has_base_failed ? 1 : 0);
  page->Add({"keel_archive_exposure_seconds",
             "On the leader: the age of the oldest committed write that is not archived yet, in "
             "seconds; 0 on other members."},
            SecondsOf(now.exposure_ms));
  page->Add(
      {"keel_archive_alarm", "On the leader: 1 while the archive fails, is behind or has no base."},
      leader.has_alarm ? 1 : 0);
  page->Add({"keel_archive_index", "On the leader: the last archived index of the log."},
            static_cast<double>(leader.shipped.value()));
  page->Add({"keel_archive_forked",
             "On the leader: 1 if a copy of the cluster's disks has written to the archive too."},
            leader.is_forked ? 1 : 0);
  page->Add({"keel_archive_ambiguous",
             "On the leader: 1 if a restore from the address of the archive would not choose this "
             "cluster."},
            leader.has_rivals ? 1 : 0);
}

void AddArchiveCounters(const ArchiveCounts& now, metrics::Page* page) {
  const auto add = [page](const char* name, const char* help, uint64_t count) {
    page->Add({name, help, MetricKind::kCounter}, static_cast<double>(count));
  };
  add("keel_archive_segments_total", "Segments and their pieces that this member has archived.",
      now.segments);
  add("keel_archive_bytes_total", "Bytes of the segments that this member has archived.",
      now.bytes);
  add("keel_archive_bases_total", "Bases that this member has archived.", now.bases);
  add("keel_archive_checks_total", "Times that this member has checked the archive for losses.",
      now.checks);
  add("keel_archive_failures_total", "Failed reads and writes of the archive.", now.failures);
  add("keel_archive_gaps_total",
      "Times that log entries were deleted before they were archived. No moment within such a gap "
      "can be restored.",
      now.gaps);
}

// Every member knows these, but only the leader reports them, so that each alert fires once.
void AddCatalogueMetrics(const backup::Catalogue& catalogue, const backup::Rehearsals& rehearsals,
                         metrics::Page* page) {
  const std::span<const backup::Base> bases = catalogue.RecentBases();
  const std::optional<backup::Stretch> longest = catalogue.LongestStretch();
  const backup::RestoreCost cost =
      longest.has_value() ? backup::EstimateRestore(*longest, rehearsals) : backup::RestoreCost();
  page->Add(
      {"keel_archive_oldest_seconds",
       "On the leader: the oldest moment that can be restored, apart from the daily bases, in "
       "seconds since 1970."},
      SecondsOf(bases.empty() ? 0 : bases.front().at.time_ms));
  page->Add({"keel_archive_base_seconds",
             "On the leader: the time of the newest base, in seconds since 1970."},
            SecondsOf(bases.empty() ? 0 : bases.back().at.time_ms));
  page->Add({"keel_archive_gaps", "On the leader: the gaps within the retention period."},
            static_cast<double>(catalogue.Gaps().size()));
  page->Add({"keel_archive_lost",
             "On the leader: the bases and runs of segments that are missing or damaged."},
            static_cast<double>(backup::CountUnreadable(catalogue, rehearsals)));
  page->Add({"keel_archive_restore_seconds",
             "On the leader: the estimated time of the slowest restore; 0 before a rehearsal."},
            SecondsOf(cost.time_ms));
  page->Add({"keel_archive_restore_disk_bytes",
             "On the leader: the estimated disk space that the slowest restore needs."},
            static_cast<double>(cost.disk_bytes));
  page->Add(
      {"keel_archive_rehearsal_seconds",
       "On the leader: the time of the last rehearsal that has passed, in seconds since 1970."},
      SecondsOf(rehearsals.passed_ms));
  page->Add({"keel_archive_rehearsal_failed", "On the leader: 1 if the last rehearsal has failed."},
            rehearsals.has_failed ? 1 : 0);
}

}  // namespace

void AddArchiveMetrics(const Config& config, const ArchiveRunner& runner, const kv::ReadView& view,
                       metrics::Page* page) {
  const ArchiveCounts now = runner.counts();
  page->Add({"keel_archive_enabled", "1 if the cluster has an archive."},
            runner.is_enabled() ? 1 : 0);
  page->Add({"keel_archive_unwritable",
             "1 if this member has not been able to write the archive since its start."},
            runner.is_unwritable() ? 1 : 0);
  AddLeaderMetrics(now, page);
  AddArchiveCounters(now, page);
  RecordedArchive recorded(view);
  if (!now.leader.is_active) {
    recorded.catalogue = {};
    recorded.rehearsals = {};
  }
  AddCatalogueMetrics(recorded.catalogue, recorded.rehearsals, page);
  page->Add({"keel_archive_rehearsal_interval_seconds",
             "The time between two rehearsals of a restore; 0 if there are none."},
            SecondsOf(runner.rehearsal_interval_ms()));
  page->Add({"keel_archive_rehearsals_skipped_total",
             "Rehearsals that this member has given up, because disk space or memory was short, "
             "or the archive did not answer.",
             MetricKind::kCounter},
            static_cast<double>(runner.rehearsals_skipped()));
  const bool names_newest =
      backup::IsSameAddress(config.restore_from,
                            view.settings().TextOr(kv::Setting::kArchive, config.archive)) &&
      config.restore_target.kind == restore::Target::Kind::kLatest;
  page->Add({"keel_restore_flag_outdated",
             "1 if this member's --restore-from would not bring back the newest state of the "
             "cluster's archive."},
            runner.is_enabled() && !config.restore_from.empty() && !names_newest ? 1 : 0);
  page->Add({"keel_read_only", "1 if the setting read-only refuses writes."},
            static_cast<double>(view.settings().NumberOr(kv::Setting::kReadOnly, 0)));
}

}  // namespace keel::server
