// Plans and writes an undo (keel/history.h).
#include <algorithm>
#include <cstdlib>
#include <iterator>
#include <map>
#include <optional>
#include <string>
#include <utility>
#include <vector>

#include "base/table_prefixes.h"
#include "keel/history.h"
#include "keel/kv.h"
#include "keel/lease.h"

namespace keel {

namespace {

// Authors and times only help the reader of a plan, so the search for them is short.
constexpr int kOriginPagesMax = 20;

bool HasKey(const std::vector<Change>& changes, const std::string& key) {
  return std::ranges::binary_search(changes, key, {}, &Change::key);
}

// A key with a lease is a lock or says that a program is alive. Only that program should create or
// delete it.
bool InterferesWithLease(const Change& change) {
  const LeaseId current = change.before.has_value() ? change.before->lease : LeaseId();
  if (!change.after.has_value()) return !current.IsNone();
  return !change.after->lease.IsNone() && change.after->lease != current;
}

// A table whose counter went back would give the same numbers to other rows.
bool LowersTableCounter(const std::string& view_prefix, const Change& change) {
  const auto number = [](const std::optional<KeyValue>& kv) {
    return kv.has_value() ? std::strtoll(kv->value.c_str(), nullptr, 10) : 0;
  };
  return (view_prefix + change.key).starts_with(kCountersPrefix) &&
         number(change.after) < number(change.before);
}

// A unique index would refuse an old row while a newer one in a later transaction has its value.
// Changes that surely fit into one transaction keep the order of their keys.
std::vector<Change> OrderDeletesFirst(std::vector<Change> changes) {
  size_t size_bytes = 0;
  for (const Change& change : changes) {
    for (const auto* side : {&change.before, &change.after})
      size_bytes += side->has_value() ? change.key.size() + (*side)->value.size() : 0;
  }
  if (changes.size() <= 128 && size_bytes < 400'000) return changes;
  std::ranges::stable_sort(changes, {}, [](const Change& change) {
    return !change.after.has_value() ? 0 : change.before.has_value() ? 1 : 2;
  });
  return changes;
}

// A row may be refused only because a later change has yet to free its unique value. So the refused
// rows get a second attempt, the last one first.
WriteReport WriteAndRetryRefused(const Kv& kv, std::vector<Change> changes, WriteOptions options) {
  const size_t total = changes.size();
  WriteReport report = WriteChanges(kv, OrderDeletesFirst(std::move(changes)), options);
  if (!report.status.ok() || report.refused.empty()) return report;
  std::vector<Change> again;
  for (RefusedChange& refused : report.refused) again.push_back(std::move(refused.change));
  std::ranges::reverse(again);
  if (options.on_progress) {
    options.on_progress = [first = options.on_progress, done = total - again.size()](
                              size_t finished) { return first(done + finished); };
  }
  WriteReport second = WriteChanges(kv, again, options);
  report.status = std::move(second.status);
  report.unknown = std::move(second.unknown);
  report.refused.assign(second.refused.rbegin(), second.refused.rend());
  std::ranges::move(second.written, std::back_inserter(report.written));
  std::ranges::move(second.conflicts, std::back_inserter(report.conflicts));
  std::ranges::move(second.revisions, std::back_inserter(report.revisions));
  return report;
}

}  // namespace

// The changes begin at the versions of `until`. Afterwards they begin at the current ones.
Status History::FindLastChanges(UndoPlan* plan) const {
  const auto note = [plan](HistoryEntry entry) {
    const auto change = std::ranges::lower_bound(plan->changes, entry.change.key, {}, &Change::key);
    if (change != plan->changes.end() && change->key == entry.change.key) {
      const bool is_last = plan->last_changes.try_emplace(change->key, entry.origin).second;
      if (is_last && entry.origin.revision > plan->until) {
        change->before = std::move(entry.change.after);
      }
    }
    return plan->last_changes.size() < plan->changes.size();
  };
  HistoryRequest request{
      .range = plan->range, .revision_min = plan->until.Next(), .revision_max = plan->read_at};
  // The changes after `until` decide which keys are left alone, so none of them may be missing.
  if (plan->until < plan->read_at) {
    KEEL_ASSIGN_OR_RETURN(const Origin start, VisitChanges(request, note));
    if (start.revision > plan->until && plan->last_changes.size() < plan->changes.size()) {
      return OutOfRange("revision " + std::to_string(plan->until.value()) +
                        " is before the kept history");
    }
  }
  request.revision_min = plan->to.Next();
  request.revision_max = plan->until;
  request.keys_only = true;
  for (int i = 0; i < kOriginPagesMax && plan->last_changes.size() < plan->changes.size(); ++i) {
    Result<HistoryPage> page = ListChanges(request);
    if (!page.ok()) break;
    KEEL_RETURN_IF_ERROR(ReportRead(page->entries.size()));
    for (HistoryEntry& entry : page->entries) note(std::move(entry));
    request.page_token = std::move(page->next_page_token);
    if (request.page_token.empty()) break;
  }
  return {};
}

Status History::SkipProtectedKeys(UndoPlan* plan) const {
  using Reason = UndoPlan::Reason;
  std::map<LeaseId, bool> is_alive = {{LeaseId(), true}};
  uint64_t now_ms = 0;
  for (Change& change : std::exchange(plan->changes, {})) {
    const uint64_t deadline_ms = change.after.has_value() ? change.after->expires_at_ms : 0;
    if (deadline_ms != 0 && now_ms == 0) {
      KEEL_ASSIGN_OR_RETURN(const TtlResult clock, MakeKv().TimeToLive(change.key));
      now_ms = clock.time_ms;
    }
    const LeaseId lease = change.after.has_value() ? change.after->lease : LeaseId();
    if (!is_alive.contains(lease)) {
      KEEL_ASSIGN_OR_RETURN(const TimeToLiveResult found,
                            Leases(Kv(view_)).TimeToLive({.id = lease}));
      KEEL_RETURN_IF_ERROR(ReportRead(0));
      is_alive[lease] = found.left.count() >= 0;
    }
    const auto last = plan->last_changes.find(change.key);
    const bool is_changed = last != plan->last_changes.end() && last->second.revision > plan->until;
    if (!is_alive[lease] || (deadline_ms != 0 && deadline_ms <= now_ms)) {
      plan->skipped.push_back({std::move(change), Reason::kLeaseEnded});
    } else if (is_changed && !plan->force) {
      plan->skipped.push_back({std::move(change), Reason::kChangedSince});
    } else if (InterferesWithLease(change) && !plan->with_leases) {
      plan->skipped.push_back({std::move(change), Reason::kHasLease});
    } else {
      plan->changes.push_back(std::move(change));
    }
  }
  return {};
}

Result<UndoPlan> History::PlanUndo(const UndoRequest& request) const {
  UndoPlan plan{.range = request.range, .force = request.force, .with_leases = request.with_leases};
  KEEL_ASSIGN_OR_RETURN(plan.read_at, ReadCurrentRevision(request.range));
  KEEL_ASSIGN_OR_RETURN(plan.to, ResolveBefore(request.to, plan.range, plan.read_at));
  KEEL_ASSIGN_OR_RETURN(plan.until, ResolveBefore(request.until, plan.range, plan.read_at));
  if (plan.until < plan.to) {
    return InvalidArgument("the changes to undo end at revision " +
                           std::to_string(plan.until.value()) + ", before they begin at " +
                           std::to_string(plan.to.value()));
  }
  KEEL_ASSIGN_OR_RETURN(plan.changes, DiffRevisions(plan.range, plan.until, plan.to));
  if (plan.changes.empty()) return plan;
  KEEL_RETURN_IF_ERROR(FindLastChanges(&plan));
  std::erase_if(plan.changes, [&](const Change& change) {
    return change.IsEmpty() || LowersTableCounter(view_.prefix, change);
  });
  KEEL_RETURN_IF_ERROR(SkipProtectedKeys(&plan));
  return plan;
}

WriteReport History::Undo(const UndoPlan& plan, std::function<bool(size_t)> on_progress) const {
  WriteOptions options{.on_conflict = plan.force ? WriteOptions::OnConflict::kOverwrite
                                                 : WriteOptions::OnConflict::kSkip,
                       .on_progress = std::move(on_progress)};
  const auto creates = [](const Change& change) { return !change.before.has_value(); };
  if (plan.force || std::ranges::none_of(plan.changes, creates)) {
    return WriteAndRetryRefused(MakeKv(), plan.changes, options);
  }
  // A transaction cannot see that a missing key was created and deleted again. The history can.
  std::map<std::string, bool> is_deleted;
  const Result<Origin> visited =
      VisitChanges({.range = plan.range, .revision_min = plan.read_at.Next(), .keys_only = true},
                   [&](const HistoryEntry& entry) {
                     if (HasKey(plan.changes, entry.change.key)) {
                       is_deleted.try_emplace(entry.change.key, !entry.change.after.has_value());
                     }
                     return true;
                   });
  if (!visited.ok() && visited.status().code() != Code::kUnimplemented) {
    return {.status = visited.status()};
  }
  std::vector<Change> changes;
  std::vector<Change> conflicts;
  for (const Change& change : plan.changes) {
    (creates(change) && is_deleted[change.key] ? conflicts : changes).push_back(change);
  }
  WriteReport report = WriteAndRetryRefused(MakeKv(), std::move(changes), options);
  report.conflicts.insert(report.conflicts.end(), conflicts.begin(), conflicts.end());
  std::ranges::sort(report.conflicts, {}, &Change::key);
  return report;
}

}  // namespace keel
