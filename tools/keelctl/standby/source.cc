#include "tools/keelctl/standby/source.h"

#include <algorithm>
#include <future>
#include <utility>

#include "api/etcdserverpb/auth.pb.h"
#include "api/etcdserverpb/kv.pb.h"
#include "api/etcdserverpb/lease.pb.h"
#include "api/keel/standby.pb.h"
#include "server/backup/part_file.h"
#include "tools/keelctl/calls/methods.h"
#include "tools/keelctl/commands/snapshot_saver.h"
#include "tools/keelctl/text/go_text.h"

namespace keel::ctl {
namespace {

namespace pb = etcdserverpb;

constexpr std::chrono::milliseconds kChangesWait(50);
constexpr size_t kWatchedBytesMax = size_t{1} << 20;
constexpr size_t kTtlsAtOnce = 64;
constexpr Limits kRepeatable = {.is_idempotent = true};
// A dead source is reported soon. The copier then tries again.
constexpr Limits kImpatient = {.timeout_us = 3'000'000, .is_idempotent = true};

// Returns a key that the revision has changed. If there is none, any key will do.
Result<std::string> FindChangedKey(Calls& calls, Revision at) {
  constexpr std::chrono::seconds kEventWait(2);
  if (at == Revision(1)) return std::string("health");
  keel::Watcher watcher(calls.client(), {.range = keel::KeyRange::Prefix(""), .start = at});
  KEEL_ASSIGN_OR_RETURN(const auto batch, watcher.NextFor(kEventWait));
  return batch.has_value() && !batch->events.empty() ? batch->events.front().kv.key : "health";
}

kv::KeyValue ToChange(keel::Event event) {
  keel::KeyValue& from = event.kv;
  if (event.kind == keel::Event::Kind::kDelete) {
    return {.key = std::move(from.key), .mod = from.mod_revision};
  }
  return {.key = std::move(from.key),
          .value = std::move(from.value),
          .create = from.create_revision,
          .mod = from.mod_revision,
          .version = from.version,
          .lease = kv::LeaseId(static_cast<uint64_t>(from.lease.value())),
          .expires_at_ms = from.expires_at_ms};
}

}  // namespace

Result<uint64_t> Source::ReadId() {
  KEEL_ASSIGN_OR_RETURN(const auto header, ReadHeader(id_ == 0 ? kRepeatable : kImpatient));
  const auto own = calls_.Any<api::StandbyResponse>(method::kStandbyStatus,
                                                    api::StandbyStatusRequest(), kRepeatable);
  if (own.ok() && own->is_standby()) {
    return FailedPrecondition("it is a standby itself, and may lack writes: use its source, " +
                              Hex(own->source_id()));
  }
  is_etcd_ = own.status().code() == Code::kUnimplemented;
  return id_ = header.cluster_id();
}

Result<Source::Image> Source::ReadImage(bool resumes) {
  const bool is_kept = resumes && OpenSnapshot(ImagePath(), false).ok();
  KEEL_ASSIGN_OR_RETURN(const auto database, OpenSnapshot(ImagePath(), !is_kept));
  // A snapshot of etcd may still have versions that a compaction is about to delete.
  return Image{.contents = database, .is_repeatable = is_kept || !is_etcd_};
}

Status Source::EncryptDownloads() {
  if (!encrypts_) KEEL_RETURN_IF_ERROR(files_.EnableWithRandomKey(work_directory_));
  encrypts_ = true;
  return {};
}

void Source::RemoveDownloads() {
  for (const std::string& path : {ImagePath(), UsersPath()}) {
    (void)files_.Remove(path);
    (void)files_.Remove(path + ".part");
  }
}

// Compares the number of keys and the key that has changed last, which is cheap for any size.
Status Source::CheckHistory(Calls& standby, Revision at) {
  watcher_.reset();
  pb::RangeRequest count;
  count.set_key(std::string(1, '\0'));
  count.set_range_end(count.key());
  count.set_count_only(true);
  pb::RangeRequest last;
  KEEL_ASSIGN_OR_RETURN(*last.mutable_key(), FindChangedKey(standby, at));
  for (pb::RangeRequest request : {count, last}) {
    request.set_revision(static_cast<int64_t>(at.value()));
    KEEL_ASSIGN_OR_RETURN(auto here,
                          calls_.Any<pb::RangeResponse>(method::kRange, request, kRepeatable));
    KEEL_ASSIGN_OR_RETURN(auto there,
                          standby.Any<pb::RangeResponse>(method::kRange, request, kRepeatable));
    for (pb::RangeResponse* reply : {&here, &there}) {
      reply->clear_header();
      // etcd may not return the deadlines that it got with a snapshot of Keel.
      for (mvccpb::KeyValue& key : *reply->mutable_kvs()) key.clear_expires_at_ms();
    }
    if (here.SerializeAsString() == there.SerializeAsString()) continue;
    return OutOfRange("it has different data than the standby at revision " +
                      std::to_string(at.value()) + ", so it was restored or created anew");
  }
  return {};
}

Result<Source::Head> Source::ReadHead() {
  const uint64_t now_ms = clock_.WallMs();
  KEEL_ASSIGN_OR_RETURN(const auto header, ReadHeader(kImpatient));
  return Head{.revision = Revision(static_cast<uint64_t>(header.revision())), .time_ms = now_ms};
}

Result<kv::SourceUpdate> Source::ReadChanges(Revision next) {
  if (!watcher_.has_value() || watched_.Next() != next) {
    watcher_.emplace(calls_.client(),
                     keel::WatchRequest{.range = keel::KeyRange::Prefix(""), .start = next});
    watched_ = next.Prev();
  }
  kv::SourceUpdate update;
  for (size_t bytes = 0; bytes < kWatchedBytesMax;) {
    auto batch = watcher_->NextFor(bytes == 0 ? kChangesWait : std::chrono::milliseconds(0));
    if (!batch.ok()) {
      watcher_.reset();
      // The copier then compares the clusters, as after any lost connection.
      if (keel::ErrorKindOf(batch.status()) == keel::ErrorKind::kClusterChanged) {
        return Unavailable("the watch was interrupted");
      }
      return batch.status();
    }
    // Keel's last revision may have no events. etcd's always has some, and etcd may report progress
    // before it has sent them.
    if (!batch->has_value() && bytes == 0 && !is_etcd_) watcher_->RequestProgress();
    if (!batch->has_value()) break;
    if ((*batch)->events.empty()) watched_ = std::max(watched_, (*batch)->header.revision);
    for (keel::Event& event : (*batch)->events) {
      watched_ = event.kv.mod_revision;
      bytes += sizeof(kv::KeyValue) + event.kv.key.size() + event.kv.value.size();
      update.changes.push_back(ToChange(std::move(event)));
    }
  }
  if (watcher_->reconnects() != 0) return Unavailable("the watch was interrupted");
  update.through = watched_;
  restore::MergeRepeatedKeys(&update.changes);
  return update;
}

Result<std::vector<kv::LeaseId>> Source::ListLeases() {
  KEEL_ASSIGN_OR_RETURN(const auto reply,
                        calls_.Any<pb::LeaseLeasesResponse>(method::kLeaseLeases,
                                                            pb::LeaseLeasesRequest(), kRepeatable));
  std::vector<kv::LeaseId> ids;
  for (const auto& lease : reply.leases()) ids.emplace_back(static_cast<uint64_t>(lease.id()));
  return ids;
}

Result<std::vector<uint64_t>> Source::ReadTtls(const std::vector<kv::LeaseId>& ids) {
  std::vector<uint64_t> ttls;
  while (ttls.size() < ids.size()) {
    std::vector<std::future<Result<std::string>>> replies;
    for (size_t i = ttls.size(); i < ids.size() && replies.size() < kTtlsAtOnce; ++i) {
      pb::LeaseTimeToLiveRequest request;
      request.set_id(static_cast<int64_t>(ids[i].value()));
      const auto promise = std::make_shared<std::promise<Result<std::string>>>();
      replies.push_back(promise->get_future());
      calls_.Start("", method::kLeaseTimeToLive, request.SerializeAsString(), kRepeatable,
                   [promise](Result<std::string> reply) { promise->set_value(std::move(reply)); });
    }
    for (auto& reply : replies) {
      KEEL_ASSIGN_OR_RETURN(const std::string bytes, reply.get());
      pb::LeaseTimeToLiveResponse response;
      if (!response.ParseFromString(bytes)) return Internal("the source sent an invalid reply");
      ttls.push_back(static_cast<uint64_t>(std::max<int64_t>(response.grantedttl(), 0)));
    }
  }
  return ttls;
}

Result<std::optional<Source::AuthVersion>> Source::ReadAuthVersion() {
  const auto reply =
      calls_.Any<pb::AuthStatusResponse>(method::kAuthStatus, pb::AuthStatusRequest(), kRepeatable);
  if (reply.status().code() == Code::kUnimplemented) return std::optional<AuthVersion>();
  KEEL_RETURN_IF_ERROR(reply.status());
  return std::optional(AuthVersion{Revision(reply->authrevision()), reply->enabled()});
}

Result<kv::CopiedAuth> Source::ReadAuth() {
  KEEL_RETURN_IF_ERROR(EncryptDownloads());
  const auto database = OpenSnapshot(UsersPath(), true);
  (void)files_.Remove(UsersPath());
  KEEL_RETURN_IF_ERROR(database.status());
  return (*database)->facts().auth;
}

std::string Source::UsersPath() const { return work_directory_ + "/keelctl-users.db"; }
std::string Source::ImagePath() const {
  return work_directory_ + "/keelctl-source-" + Hex(id_) + ".db";
}

// The read is linearizable. Afterwards the member that has answered is up to date, and the next
// calls go to it too.
Result<pb::ResponseHeader> Source::ReadHeader(const Limits& limits) {
  pb::RangeRequest request;
  request.set_key("health");
  request.set_count_only(true);
  KEEL_ASSIGN_OR_RETURN(const auto reply,
                        calls_.Any<pb::RangeResponse>(method::kRange, request, limits));
  return reply.header();
}

Result<std::shared_ptr<const backup::EtcdDatabase>> Source::OpenSnapshot(const std::string& path,
                                                                         bool downloads) {
  if (downloads) {
    KEEL_ASSIGN_OR_RETURN(auto file, backup::PartFile::Create(&files_, path));
    SnapshotSaver saver(std::move(file), {.clock = &clock_});
    KEEL_RETURN_IF_ERROR(ReceiveSnapshot({.calls = &calls_, .terminal = terminal_}, &saver));
  }
  KEEL_ASSIGN_OR_RETURN(std::shared_ptr<const backup::EtcdDatabase> database,
                        backup::EtcdDatabase::Open({.files = &files_, .path = path}));
  return database;
}

}  // namespace keel::ctl
