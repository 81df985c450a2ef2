// An archive has commands, not their effects. So a base is unpacked into the work directory, and
// the commands are applied to it as far as needed.
#include "tools/keelctl/history/archive_reader.h"

#include <algorithm>
#include <chrono>
#include <optional>
#include <thread>
#include <utility>
#include <vector>

#include "base/crypto/crypt.h"
#include "base/fs/posix_file_system.h"
#include "base/numbers.h"
#include "base/timestamp.h"
#include "kv/read/key_history.h"
#include "kv/read/version_iterator.h"
#include "net/io/system_clock.h"
#include "server/backup/archive/find.h"
#include "server/backup/restore/archive_follower.h"
#include "server/backup/restore/target.h"
#include "server/backup/s3/address.h"

namespace keel {
namespace {

// The archive is a moment behind the cluster.
constexpr int kArchiveWaitsMax = 100;
constexpr std::chrono::milliseconds kArchiveWait(50);

KeyValue ToClientKeyValue(std::string key, kv::KeyValue kv) {
  return {.key = std::move(key),
          .value = std::move(kv.value),
          .create_revision = kv.create,
          .mod_revision = kv.mod,
          .version = kv.version,
          .lease = LeaseId(kv.lease.value()),
          .expires_at_ms = kv.expires_at_ms};
}

HistoryEntry ToHistoryEntry(kv::PastChange past) {
  Change change{.key = past.key};
  if (past.before.has_value())
    change.before = ToClientKeyValue(past.key, std::move(past.before->kv));
  if (past.after.has_value()) change.after = ToClientKeyValue(past.key, std::move(past.after->kv));
  return {.origin = {past.revision, past.origin.time_ms, std::move(past.origin.user),
                     std::move(past.origin.note)},
          .change = std::move(change)};
}

class ArchiveHistory final : public Archive {
 public:
  ArchiveHistory(const Client* client, ArchiveOptions options, backup::Keys keys)
      : client_(client), options_(std::move(options)), keys_(std::move(keys)) {}

  [[nodiscard]] Result<Revision> FindRevision(uint64_t time_ms) override;
  [[nodiscard]] Result<std::vector<KeyValue>> Read(const KeyRange& range, Revision at) override;
  [[nodiscard]] Result<Origin> VisitChanges(const HistoryRequest& request,
                                            const Visitor& visit) override;

 private:
  [[nodiscard]] Status Open();
  [[nodiscard]] Status ReportProgress() const {
    return !options_.on_progress || options_.on_progress() ? Status() : Cancelled("interrupted");
  }
  // Makes the store contain every version from `oldest` on, and applies commands until `is_reached`
  // returns true. Meanwhile it frees compacted versions before `needed`.
  [[nodiscard]] Status Replay(Revision oldest, const std::function<bool()>& is_reached,
                              Revision needed);
  [[nodiscard]] Status ReplayTo(Revision oldest, Revision newest, Revision needed);
  // Returns false if `visit` has ended the list.
  [[nodiscard]] Result<bool> VisitStore(const HistoryRequest& request, const Visitor& visit);

  const Client* const client_;
  const ArchiveOptions options_;
  const backup::Keys keys_;
  PosixFileSystem files_;
  net::SystemClock clock_;
  std::optional<restore::ArchiveFollower> follower_;
};

Status ArchiveHistory::Open() {
  if (follower_.has_value()) return {};
  KEEL_ASSIGN_OR_RETURN(const FindRevisionResult reply, History(*client_).FindRevision({}));
  const uint64_t cluster_id = reply.header.cluster_id;
  KEEL_ASSIGN_OR_RETURN(const auto place, backup::OpenStore(options_.directory,
                                                            {.files = &files_, .clock = &clock_}));
  KEEL_ASSIGN_OR_RETURN(const auto heads, backup::ListHeads(place.get(), keys_));
  if (heads.size() == 1 && heads.front().catalogue().cluster_id != cluster_id) {
    return InvalidArgument(heads.front().folder->address() + " is the archive of the cluster " +
                           HexNumber(heads.front().catalogue().cluster_id) + ", not of " +
                           HexNumber(cluster_id));
  }
  KEEL_ASSIGN_OR_RETURN(const backup::Head head,
                        backup::ChooseHead(heads, *place, {.cluster = HexNumber(cluster_id)}));
  KEEL_ASSIGN_OR_RETURN(backup::Archive archive, backup::OpenHead(head, keys_));
  if (archive.catalogue().bases.empty())
    return NotFound("the archive contains no full snapshot yet");
  follower_.emplace(
      restore::RestoreOptions{.files = &files_,
                              .clock = &clock_,
                              .keys = keys_,
                              .data_dir = options_.work_directory + "/keel-archive-store",
                              .on_progress = [this](const auto&) { return ReportProgress(); }},
      std::move(archive));
  return {};
}

Status ArchiveHistory::Replay(Revision oldest, const std::function<bool()>& is_reached,
                              Revision needed) {
  if (follower_->is_open() && follower_->oldest() <= oldest && is_reached()) return {};
  follower_->Close();
  for (int waits = 0; !follower_->is_open() || !is_reached();) {
    KEEL_RETURN_IF_ERROR(ReportProgress());
    if (follower_->is_open()) KEEL_RETURN_IF_ERROR(follower_->Reclaim(needed));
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

Status ArchiveHistory::ReplayTo(Revision oldest, Revision newest, Revision needed) {
  KEEL_RETURN_IF_ERROR(Open());
  return Replay(oldest, [&] { return follower_->view()->revision() >= newest; }, needed);
}

Result<Revision> ArchiveHistory::FindRevision(uint64_t time_ms) {
  KEEL_RETURN_IF_ERROR(Open());
  KEEL_ASSIGN_OR_RETURN(const restore::Target target,
                        restore::FindTimeTarget(time_ms, follower_->archive(), clock_));
  const std::span<const backup::Base> bases = follower_->archive().catalogue().RecentBases();
  Revision oldest = bases.front().at.revision;
  for (const backup::Base& base : bases) {
    if (target.IncludesByTime(base.at.index, base.at.time_ms)) oldest = base.at.revision;
  }
  KEEL_RETURN_IF_ERROR(Replay(
      oldest,
      [&] {
        return !target.IncludesByTime(follower_->view()->applied(), follower_->complete_at_ms());
      },
      /*needed=*/Revision(UINT64_MAX)));
  const auto view = follower_->view();
  const auto span = view->time_jumps().SpanOf(std::min(target.span.through, view->applied()));
  KEEL_ASSIGN_OR_RETURN(const Revision found,
                        kv::FindRevisionAt(*view, follower_->oldest(), time_ms, span.revisions));
  if (!found.IsNone()) return found;
  return OutOfRange("the archive does not reach back to " + FormatTimestamp(time_ms));
}

Result<std::vector<KeyValue>> ArchiveHistory::Read(const KeyRange& range, Revision at) {
  KEEL_RETURN_IF_ERROR(ReplayTo(at, at, at));
  const auto view = follower_->view();
  kv::VersionIterator versions(*view, {range.begin, range.end}, at);
  std::vector<KeyValue> keys;
  while (versions.Next()) {
    KEEL_RETURN_IF_ERROR(ReportProgress());
    KEEL_ASSIGN_OR_RETURN(kv::KeyValue kv, versions.ToKeyValue(/*with_value=*/true));
    keys.push_back(ToClientKeyValue(std::string(versions.key()), std::move(kv)));
  }
  KEEL_RETURN_IF_ERROR(versions.status());
  return keys;
}

Result<bool> ArchiveHistory::VisitStore(const HistoryRequest& request, const Visitor& visit) {
  const auto view = follower_->view();
  std::optional<kv::ChangePosition> start = kv::ChangePosition{request.revision_max};
  while (start.has_value()) {
    KEEL_RETURN_IF_ERROR(ReportProgress());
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
Result<Origin> ArchiveHistory::VisitChanges(const HistoryRequest& request, const Visitor& visit) {
  HistoryRequest rest = request;
  Origin start{.revision = request.revision_max};
  while (start.revision > std::max(request.revision_min.Prev(), Revision(1))) {
    const Status replayed =
        ReplayTo(start.revision.Prev(), start.revision, request.revision_min.Prev());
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

}  // namespace

Result<std::unique_ptr<Archive>> OpenArchive(const Client& client, ArchiveOptions options,
                                             backup::Keys keys) {
  if (options.directory.empty() || options.work_directory.empty()) {
    return InvalidArgument("ArchiveOptions needs a directory and a work_directory");
  }
  return std::unique_ptr<Archive>(
      std::make_unique<ArchiveHistory>(&client, std::move(options), std::move(keys)));
}

}  // namespace keel
