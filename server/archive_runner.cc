#include "server/archive_runner.h"

#include <utility>
#include <vector>

#include "api/keel/console.pb.h"
#include "backup/archive/catalogue.h"
#include "backup/archive/find.h"
#include "backup/crypt.h"
#include "base/numbers.h"
#include "server/observe/log.h"

namespace keel::server {

Result<std::string> ListArchive(const Config& config, FileSystem* disk, uint64_t cluster_id) {
  backup::DirectoryStore store(
      {.files = disk, .directory = backup::ArchiveDirectory(config.archive, cluster_id)});
  KEEL_ASSIGN_OR_RETURN(const std::vector<backup::ObjectInfo> objects, store.List());
  const backup::Catalogue catalogue = backup::Catalogue::Of(objects);
  api::ListArchiveResponse response;
  response.set_directory(config.archive);
  response.set_is_encrypted(!config.archive_key_file.empty());
  for (const backup::BaseObject& base : catalogue.bases) {
    api::ListArchiveResponse::Base* const added = response.add_bases();
    added->set_revision(base.revision.value());
    added->set_time_ms(base.time_ms);
    added->set_size_bytes(base.size_bytes);
  }
  response.set_segments(catalogue.segments.size());
  response.set_gaps(catalogue.gaps.size());
  for (const backup::ObjectInfo& object : objects) {
    response.set_size_bytes(response.size_bytes() + object.size_bytes);
  }
  return response.SerializeAsString();
}

Status ArchiveRunner::Start(node::Node* node) {
  if (config_.archive.empty()) return {};
  std::string key;
  if (!config_.archive_key_file.empty()) {
    KEEL_ASSIGN_OR_RETURN(key, backup::ReadKeyFile(disk_, config_.archive_key_file));
  }
  cluster_id_ = node->cluster_id();
  threads_ = std::make_unique<ArchiveThreads>(clock_);
  store_ = std::make_unique<backup::DirectoryStore>(backup::DirectoryStore::Options{
      .files = disk_,
      .directory = backup::ArchiveDirectory(config_.archive, cluster_id_),
      .writer = HexNumber(node->id().value())});
  source_ = std::make_unique<NodeArchiveSource>(node);
  archiver_ = std::make_unique<Archiver>(
      Archiver::Options{.cluster_id = cluster_id_,
                        .member = node->id(),
                        .key = std::move(key),
                        .interval_ms = config_.archive_interval_ms,
                        .base_interval_ms = config_.archive_base_interval_ms,
                        .retention_ms = config_.archive_retention_ms},
      Archiver::Environment{.clock = clock_,
                            .executor = threads_->ship.executor(),
                            .base_executor = threads_->base.executor(),
                            .files = disk_,
                            .store = store_.get(),
                            .prepare = [store = store_.get()] { return store->Prepare(); },
                            .source = source_.get(),
                            .log =
                                [](bool is_error, const LogEvent& event) {
                                  if (is_error) {
                                    KEEL_LOG(kError, event);
                                  } else {
                                    KEEL_LOG(kInfo, event);
                                  }
                                }});
  threads_->ship.executor()->Post([this] { archiver_->Start(); });
  return {};
}

void ArchiveRunner::StopThreads() {
  if (threads_ != nullptr) threads_->Stop();
}

void ArchiveRunner::Release() {
  threads_.reset();  // their remaining tasks refer to the state too
  archiver_.reset();
  source_.reset();
}

ArchiveCounts ArchiveRunner::counts() const {
  return archiver_ == nullptr ? ArchiveCounts() : archiver_->counts();
}

void ArchiveRunner::List(OnceCallback<Result<std::string>> done) {
  if (threads_ == nullptr) return std::move(done)(std::string());
  threads_->base.executor()->Post([this, done = std::move(done)]() mutable {
    std::move(done)(ListArchive(config_, disk_, cluster_id_));
  });
}

void ArchiveRunner::AddTo(admin::Page* page) const {
  using Kind = admin::Page::Kind;
  const ArchiveCounts now = counts();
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
}

}  // namespace keel::server
