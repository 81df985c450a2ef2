#include "server/archive_runner.h"

#include <algorithm>
#include <chrono>
#include <future>
#include <thread>
#include <utility>
#include <vector>

#include "api/keel/console.pb.h"
#include "backup/archive/catalogue.h"
#include "backup/archive/find.h"
#include "backup/crypt.h"
#include "backup/s3/address.h"
#include "backup/snapshot_reader.h"
#include "base/coding.h"
#include "base/numbers.h"
#include "server/observe/log.h"

namespace keel::server {

namespace {

// With the deletion of old tips, an idle cluster sends S3 less than a request a minute.
constexpr uint64_t kRemoteTipEveryMs = 65'000;
constexpr uint64_t kRemoteOwnerCheckMs = 1'200'000;
// One segment a second then keeps up with 14 MiB of writes a second.
constexpr size_t kRemoteSegmentBytesMax = size_t{16} << 20;
constexpr uint64_t kFirstAccessPauseUs = 1'000'000;
constexpr uint64_t kAccessPauseUsMax = 60'000'000;
constexpr std::chrono::seconds kFlushTimeout(3);
constexpr std::chrono::milliseconds kFlushPoll(10);

}  // namespace

Result<std::string> ListArchive(const Config& config, backup::ObjectStore* archive) {
  KEEL_ASSIGN_OR_RETURN(const backup::Catalogue catalogue, backup::ListCatalogue(archive));
  api::ListArchiveResponse response;
  response.set_directory(config.archive);
  response.set_is_encrypted(!config.archive_key_file.empty());
  for (const auto* bases : {&catalogue.old_bases, &catalogue.bases}) {
    for (const backup::BaseObject& base : *bases) {
      api::ListArchiveResponse::Base* const added = response.add_bases();
      added->set_revision(base.revision.value());
      added->set_time_ms(base.time_ms);
      added->set_size_bytes(base.size_bytes);
    }
  }
  response.set_segments(catalogue.segments.size());
  response.set_gaps(catalogue.gaps.size());
  response.set_size_bytes(catalogue.size_bytes);
  return response.SerializeAsString();
}

Status ArchiveRunner::Start(node::Node* node) {
  if (config_.archive.empty()) return {};
  std::string key;
  if (!config_.archive_key_file.empty()) {
    const Result<std::string> read = backup::ReadKeyFile(disk_, config_.archive_key_file);
    if (!read.ok()) return read.status().WithContext("--archive-key-file");
    key = *read;
  }
  const auto must_stop = [this] { return is_stopping_.load(); };
  auto place = backup::OpenStore(config_.archive, {disk_, clock_, must_stop});
  if (!place.ok()) return place.status().WithContext("--archive");
  place_ = *std::move(place);
  store_ = backup::ArchiveOfCluster(*place_, node->cluster_id());
  KEEL_ASSIGN_OR_RETURN(const std::string random, backup::RandomBytes(sizeof(uint64_t)));
  threads_ = std::make_unique<ArchiveThreads>(clock_);
  source_ = std::make_unique<NodeArchiveSource>(node);
  Archiver::Options options{.cluster_id = node->cluster_id(),
                            .member = node->id(),
                            .new_owner = DecodeFixed64(random.data()) | 1,
                            .key = key,
                            .interval_ms = config_.archive_interval_ms,
                            .base_interval_ms = config_.archive_base_interval_ms,
                            .retention_ms = config_.archive_retention_ms,
                            .daily_bases = config_.archive_daily_bases};
  if (store_->is_remote()) {
    options.tip_every_ms = kRemoteTipEveryMs;
    options.owner_check_ms = kRemoteOwnerCheckMs;
    options.segment_bytes_max = kRemoteSegmentBytesMax;
  }
  const auto log = [](bool is_error, const LogEvent& event) {
    if (is_error) {
      KEEL_LOG(kError, event);
    } else {
      KEEL_LOG(kInfo, event);
    }
  };
  archiver_ = std::make_unique<Archiver>(
      std::move(options), Archiver::Environment{.clock = clock_,
                                                .executor = threads_->ship.executor(),
                                                .base_executor = threads_->base.executor(),
                                                .store = store_.get(),
                                                .source = source_.get(),
                                                .log = log});
  rehearsal_ = std::make_unique<Rehearsal>(
      config_, Rehearsal::Environment{.clock = clock_,
                                      .executor = threads_->rehearsal.executor(),
                                      .disk = disk_,
                                      .node = node,
                                      .archiver = archiver_.get(),
                                      .place = place_.get(),
                                      .archive = store_.get(),
                                      .key = key,
                                      .must_stop = must_stop});
  threads_->ship.executor()->Post([this] { archiver_->Start(); });
  threads_->rehearsal.executor()->Post(
      [this, check = AccessCheck{node->id(), key, kFirstAccessPauseUs}] { CheckAccess(check); });
  rehearsal_->Start();
  return {};
}

void ArchiveRunner::CheckAccess(AccessCheck check) {
  const Status access = TryAccess(&check);
  if (access.code() == Code::kCancelled) return;
  const bool was_unwritable = is_unwritable_.exchange(!access.ok());
  if (access.ok() && was_unwritable) KEEL_LOG(kInfo, "archive_recovered").Word("step", "check");
  if (!access.ok() && !was_unwritable) {
    KEEL_LOG(kError, "archive_failed").Word("step", "check").Text("reason", access.ToString());
  }
  if (access.ok() && check.has_seen_base) return;
  const uint64_t pause_us = check.pause_us;
  check.pause_us = std::min(2 * pause_us, kAccessPauseUsMax);
  threads_->rehearsal.executor()->PostAfter(pause_us, [this, check] { CheckAccess(check); });
}

// The listing comes first, because some servers create a missing bucket for a write.
Status ArchiveRunner::TryAccess(AccessCheck* check) {
  const bool has_archived = !source_->Poll().marked.IsNone();
  KEEL_RETURN_IF_ERROR(store_->Prepare());
  KEEL_ASSIGN_OR_RETURN(const backup::Catalogue catalogue, backup::ListCatalogue(store_.get()));
  if (!check->has_written) {
    const std::string name =
        ".check-" + HexNumber(check->member.value()) + "-" + std::to_string(clock_->WallMs());
    KEEL_RETURN_IF_ERROR(store_->Put(name, ""));
    (void)store_->Remove({&name, 1});  // a bucket with object lock keeps it
    check->has_written = true;
  }
  if (catalogue.bases.empty()) {
    if (!has_archived) return {};
    return FailedPrecondition(
        store_->address() +
        " is empty, but the cluster has an archive: give all members the same --archive");
  }
  check->has_seen_base = true;
  const Status opened =
      backup::SnapshotFileReader::Open(store_.get(), catalogue.Newest()->name, check->key).status();
  // Damage is no matter of access, and a rehearsal reports it.
  if (opened.code() == Code::kDataLoss || opened.code() == Code::kInvalidArgument) return {};
  return opened.code() == Code::kFailedPrecondition
             ? opened.WithContext("all members need the same --archive-key-file")
             : opened;
}

void ArchiveRunner::Flush() {
  if (archiver_ == nullptr || has_flush_failed_ || !counts().leads) return;
  const auto deadline = std::chrono::steady_clock::now() + kFlushTimeout;
  const Index applied = source_->Poll().applied;
  for (ArchiveCounts now = counts(); now.leads && now.covered < applied; now = counts()) {
    has_flush_failed_ = now.has_alarm || std::chrono::steady_clock::now() >= deadline;
    if (has_flush_failed_) {
      KEEL_LOG(kWarning, "archive_behind_at_stop")
          .Number("archived", now.covered)
          .Number("applied", applied);
      return;
    }
    std::this_thread::sleep_for(kFlushPoll);
  }
  const auto tipped = std::make_shared<std::promise<void>>();
  archiver_->RequestTip([tipped] { tipped->set_value(); });
  has_flush_failed_ = tipped->get_future().wait_until(deadline) != std::future_status::ready;
}

void ArchiveRunner::StopThreads() {
  is_stopping_ = true;
  if (threads_ != nullptr) threads_->Stop();
}

void ArchiveRunner::Release() {
  threads_.reset();  // their remaining tasks refer to the state too
  rehearsal_.reset();
  archiver_.reset();
  source_.reset();
}

ArchiveCounts ArchiveRunner::counts() const {
  return archiver_ == nullptr ? ArchiveCounts() : archiver_->counts();
}

RehearsalCounts ArchiveRunner::rehearsal_counts() const {
  return rehearsal_ == nullptr ? RehearsalCounts() : rehearsal_->counts();
}

void ArchiveRunner::List(OnceCallback<Result<std::string>> done) {
  if (threads_ == nullptr) return std::move(done)(std::string());
  threads_->base.executor()->Post([this, done = std::move(done)]() mutable {
    std::move(done)(ListArchive(config_, store_.get()));
  });
}

void ArchiveRunner::AddTo(admin::Page* page) const {
  using Kind = admin::Page::Kind;
  const ArchiveCounts now = counts();
  page->Add({"keel_archive_enabled", "1 if this member has the flag --archive."},
            is_running() ? 1 : 0);
  page->Add({"keel_archive_unwritable",
             "1 if this member has not been able to write the archive since its start."},
            is_unwritable_ ? 1 : 0);
  page->Add({"keel_archive_restorable_seconds",
             "On the leader: the newest moment that can be restored, in seconds since 1970."},
            static_cast<double>(now.restorable_ms) / 1e3);
  page->Add(
      {"keel_archive_cleaning_postponed",
       "On the leader: 1 if old objects could not be merged or deleted, as with object lock."},
      now.is_cleaning_failing ? 1 : 0);
  page->Add({"keel_archive_exposure_seconds",
             "On the leader: the age of the oldest committed write that is not archived yet, in "
             "seconds; 0 on other members."},
            static_cast<double>(now.exposure_ms) / 1e3);
  page->Add(
      {"keel_archive_alarm", "On the leader: 1 while the archive fails, is behind or has no base."},
      now.has_alarm ? 1 : 0);
  page->Add({"keel_archive_index", "On the leader: the last archived index of the log."},
            static_cast<double>(now.shipped.value()));
  page->Add({"keel_archive_base_seconds",
             "On the leader: the time of the newest base, in seconds since 1970."},
            static_cast<double>(now.base_time_ms) / 1e3);
  page->Add(
      {"keel_archive_segments_total", "Segments that this member has archived.", Kind::kCounter},
      static_cast<double>(now.segments));
  page->Add({"keel_archive_bytes_total", "Bytes of the segments that this member has archived.",
             Kind::kCounter},
            static_cast<double>(now.bytes));
  page->Add({"keel_archive_bases_total", "Bases that this member has archived.", Kind::kCounter},
            static_cast<double>(now.bases));
  page->Add(
      {"keel_archive_failures_total", "Failed reads and writes of the archive.", Kind::kCounter},
      static_cast<double>(now.failures));
  page->Add({"keel_archive_gaps_total",
             "Times that log entries were deleted before they were archived. No moment within such "
             "a gap can be restored.",
             Kind::kCounter},
            static_cast<double>(now.gaps));
  AddRehearsalsTo(page);
}

void ArchiveRunner::AddRehearsalsTo(admin::Page* page) const {
  const RehearsalCounts all = rehearsal_counts();
  // Another member may have rehearsed since this one was the leader.
  const RehearsalCounts now = counts().leads ? all : RehearsalCounts();
  page->Add({"keel_archive_rehearsal_interval_seconds",
             "The time between two rehearsals of a restore; 0 if there are none."},
            is_running() ? static_cast<double>(config_.archive_rehearsal_interval_ms) / 1e3 : 0);
  page->Add(
      {"keel_archive_rehearsal_seconds",
       "On the leader: the time of the last rehearsal that has passed, in seconds since 1970."},
      static_cast<double>(now.passed_ms) / 1e3);
  page->Add({"keel_archive_rehearsal_failed", "On the leader: 1 if the last rehearsal has failed."},
            now.has_failed() ? 1 : 0);
  page->Add({"keel_archive_ambiguous",
             "On the leader: 1 if a restore from the address of --archive would not choose this "
             "cluster."},
            now.is_address_ambiguous ? 1 : 0);
  page->Add({"keel_archive_rehearsals_skipped_total",
             "Rehearsals that this member has given up, because disk space was short or the "
             "archive did not answer.",
             admin::Page::Kind::kCounter},
            static_cast<double>(all.skipped));
}

}  // namespace keel::server
