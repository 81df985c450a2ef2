#include "server/archive/archive_cleaner.h"

#include <algorithm>

#include "backup/archive/retention.h"

namespace keel::server {

bool NeedsNewBase(const backup::Catalogue& catalogue, Index shipped) {
  const Index base = catalogue.bases.empty() ? Index() : catalogue.Newest()->index;
  if (shipped <= base) return false;
  const auto chain = catalogue.ChainBehind(base);
  return base.IsNone() || chain.empty() || chain.back().last < shipped;
}

Status ArchiveCleaner::StoreMerged(backup::SegmentDraft draft, Term term) const {
  draft.written_ms = options_.clock->WallMs();
  KEEL_ASSIGN_OR_RETURN(const backup::SealedSegment sealed,
                        backup::SealSegment(draft, options_.key));
  return options_.store->Put(backup::SegmentName({draft.previous.index.Next(), sealed.last.index},
                                                 {term, draft.written_ms}),
                             sealed.bytes);
}

ArchiveCleaner::Findings ArchiveCleaner::Clean(const Pass& pass) const {
  Result<backup::Catalogue> catalogue = backup::ListCatalogue(options_.store);
  if (!catalogue.ok()) return {.status = catalogue.status()};
  Findings findings{.objects = catalogue->objects,
                    .needs_base = NeedsNewBase(*catalogue, pass.shipped)};
  findings.status = Prune(*std::move(catalogue), pass.term);
  if (!pass.removes_unfinished) return findings;
  const Status removed =
      options_.store->RemoveUnfinished([&](const backup::ObjectStore::Unfinished& write) {
        const std::optional<backup::Stamp> stamp = backup::StampOf(write.name);
        return write.name == pass.failed_base ||
               (stamp.has_value() && !stamp->term.IsNone() && stamp->term < pass.term);
      });
  if (findings.status.ok()) findings.status = removed;
  return findings;
}

Status ArchiveCleaner::Prune(backup::Catalogue catalogue, Term term) const {
  const uint64_t now_ms = options_.clock->WallMs();
  const uint64_t interval_ms = std::max<uint64_t>(options_.base_interval_ms, 1);
  backup::PruneOptions options{
      .store = options_.store,
      .from_ms = options_.retention_ms == 0 ? 0 : now_ms - std::min(now_ms, options_.retention_ms),
      // There is one base per interval, so this many cover the retention time, even if a wrong wall
      // clock has made one of them come too early.
      .bases_min = (options_.retention_ms + interval_ms - 1) / interval_ms + 2,
      .daily_bases = options_.retention_ms == 0 ? SIZE_MAX : options_.daily_bases,
      .merged_before_ms = now_ms - std::min(now_ms, options_.merged_kept_ms),
      .checks_log_time = false};
  Result<backup::PrunePlan> plan = backup::PlanPrune(options, catalogue);
  if (!plan.ok()) {
    // A base of another format goes once a newer one is old enough.
    options.from_ms = 0;
    KEEL_ASSIGN_OR_RETURN(plan, backup::PlanPrune(options, std::move(catalogue)));
  }
  return backup::Prune(options_.store, *plan, {term, now_ms});
}

}  // namespace keel::server
