#include "tools/keelctl/history/archive_history.h"

#include <algorithm>
#include <chrono>
#include <thread>
#include <utility>

#include "backup/archive/find.h"
#include "base/numbers.h"
#include "base/timestamp.h"
#include "kv/mvcc/key_history.h"
#include "kv/mvcc/version_iterator.h"

namespace keel::ctl {
namespace {

// The archive is a moment behind the cluster, and its segments are merged now and then.
constexpr int kArchiveWaitsMax = 100;
constexpr std::chrono::milliseconds kArchiveWait(50);

client::KeyValue ToClientKeyValue(std::string key, kv::KeyValue kv) {
  return {.key = std::move(key),
          .value = std::move(kv.value),
          .create_revision = kv.create,
          .mod_revision = kv.mod,
          .version = kv.version,
          .lease = client::LeaseId(kv.lease.value())};
}

client::HistoryEntry ToHistoryEntry(kv::PastChange past) {
  client::Change change{.key = past.key};
  if (past.before.has_value())
    change.before = ToClientKeyValue(past.key, std::move(past.before->kv));
  if (past.after.has_value()) change.after = ToClientKeyValue(past.key, std::move(past.after->kv));
  return {.origin = {past.revision, past.origin.time_ms, std::move(past.origin.user)},
          .change = std::move(change)};
}

}  // namespace

Status ArchiveHistory::Open() {
  if (follower_.has_value()) return {};
  KEEL_ASSIGN_OR_RETURN(const uint64_t cluster_id, options_.read_cluster_id());
  KEEL_ASSIGN_OR_RETURN(const std::string directory,
                        backup::FindArchive(&files_, {.directory = options_.directory,
                                                      .cluster = HexNumber(cluster_id)}));
  backup::DirectoryStore store({.files = &files_, .directory = directory, .writer = "history"});
  KEEL_ASSIGN_OR_RETURN(const auto objects, store.List());
  catalogue_ = backup::Catalogue::Of(objects);
  follower_.emplace(
      restore::RestoreOptions{
          .files = &files_,
          .clock = &clock_,
          .key = options_.key,
          .data_dir = options_.work_directory + "/store",
          .on_progress = [this](const auto&) { return options_.on_progress(); }},
      directory);
  const Result<uint64_t> found = follower_->ReadClusterId();
  if (found.ok() && *found == cluster_id) return {};
  follower_.reset();
  KEEL_RETURN_IF_ERROR(found.status());
  return InvalidArgument(directory + " is the archive of the cluster " + HexNumber(*found) +
                         ", not of " + HexNumber(cluster_id));
}

Status ArchiveHistory::Replay(Revision oldest, const std::function<bool()>& is_reached) {
  if (follower_->is_open() && follower_->oldest() <= oldest && is_reached()) return {};
  follower_->Close();
  for (int waits = 0; !follower_->is_open() || !is_reached();) {
    KEEL_RETURN_IF_ERROR(options_.on_progress());
    const Result<bool> has_advanced = follower_->Advance(oldest);
    if (has_advanced.ok() && *has_advanced) continue;
    if (has_advanced.status().code() != Code::kUnavailable) {
      KEEL_RETURN_IF_ERROR(has_advanced.status());
    }
    if (++waits > kArchiveWaitsMax) {
      KEEL_RETURN_IF_ERROR(has_advanced.status());
      return FailedPrecondition("the archive ends too early, at revision " +
                                std::to_string(follower_->view()->revision().value()) + ", " +
                                FormatTimestamp(follower_->complete_at_ms()));
    }
    std::this_thread::sleep_for(kArchiveWait);
  }
  return {};
}

Status ArchiveHistory::ReplayTo(Revision oldest, Revision newest) {
  KEEL_RETURN_IF_ERROR(Open());
  return Replay(oldest, [&] { return follower_->view()->revision() >= newest; });
}

Result<Revision> ArchiveHistory::FindRevision(uint64_t time_ms) {
  KEEL_RETURN_IF_ERROR(Open());
  Revision oldest(1);
  for (const backup::BaseObject& base : catalogue_.bases) {
    if (base.time_ms <= time_ms || &base == &catalogue_.bases.front()) oldest = base.revision;
  }
  KEEL_RETURN_IF_ERROR(Replay(oldest, [&] { return follower_->complete_at_ms() > time_ms; }));
  KEEL_ASSIGN_OR_RETURN(const Revision found,
                        kv::FindRevisionAt(*follower_->view(), follower_->oldest(), time_ms));
  if (!found.IsNone()) return found;
  return OutOfRange("the archive does not reach back to " + FormatTimestamp(time_ms));
}

Result<std::vector<client::KeyValue>> ArchiveHistory::Read(const client::KeyRange& range,
                                                           Revision at) {
  KEEL_RETURN_IF_ERROR(ReplayTo(at, at));
  const auto view = follower_->view();
  kv::VersionIterator versions(*view, {range.begin, range.end}, at);
  std::vector<client::KeyValue> keys;
  while (versions.Next()) {
    KEEL_RETURN_IF_ERROR(options_.on_progress());
    KEEL_ASSIGN_OR_RETURN(kv::KeyValue kv, versions.ToKeyValue(/*with_value=*/true));
    keys.push_back(ToClientKeyValue(std::string(versions.key()), std::move(kv)));
  }
  KEEL_RETURN_IF_ERROR(versions.status());
  return keys;
}

Result<bool> ArchiveHistory::VisitStore(const client::HistoryRequest& request,
                                        const Visitor& visit) {
  const auto view = follower_->view();
  std::optional<kv::ChangePosition> start = kv::ChangePosition{request.revision_max};
  while (start.has_value()) {
    KEEL_RETURN_IF_ERROR(options_.on_progress());
    kv::ChangePageReader page(*view,
                              {.keys = {request.range.begin, request.range.end},
                               .start = *start,
                               .after = std::max(request.revision_min.Prev(), follower_->oldest()),
                               .changes_max = 1'000,
                               .value_bytes_max = request.keys_only ? 0 : SIZE_MAX});
    while (!page.done()) KEEL_RETURN_IF_ERROR(page.Step().status());
    for (kv::PastChange& change : page.changes()) {
      if (!visit(ToHistoryEntry(std::move(change)))) return false;
    }
    start = page.next();
  }
  return true;
}

// Each round goes back by one base or more.
Result<client::Origin> ArchiveHistory::VisitChanges(const client::HistoryRequest& request,
                                                    const Visitor& visit) {
  client::HistoryRequest rest = request;
  client::Origin start{.revision = request.revision_max};
  while (start.revision > std::max(request.revision_min.Prev(), Revision(1))) {
    const Status replayed = ReplayTo(start.revision.Prev(), start.revision);
    if (replayed.code() == Code::kOutOfRange) break;  // the archive begins here, or has a gap
    KEEL_RETURN_IF_ERROR(replayed);
    rest.revision_max = start.revision;
    KEEL_ASSIGN_OR_RETURN(const bool wants_more, VisitStore(rest, visit));
    KEEL_ASSIGN_OR_RETURN(const auto origin, follower_->view()->OriginOf(follower_->oldest()));
    start = {.revision = follower_->oldest(), .time_ms = origin.has_value() ? origin->time_ms : 0};
    if (!wants_more) break;
  }
  return start;
}

}  // namespace keel::ctl
