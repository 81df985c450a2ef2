#include "server/process/archive_runner.h"

#include <algorithm>
#include <chrono>
#include <future>
#include <thread>
#include <utility>
#include <vector>

#include "api/keel/console.pb.h"
#include "base/coding.h"
#include "base/crypto/crypt.h"
#include "base/text.h"
#include "kv/index/archive_records.h"
#include "server/backup/archive/find.h"
#include "server/backup/rehearsal/archive_probe.h"
#include "server/backup/restore/store_rebuild.h"
#include "server/backup/s3/address.h"
#include "server/log/log.h"
#include "server/process/replacement_notices.h"
#include "server/process/threads/allocator.h"

namespace keel::server {

namespace {

// This leaves room for the manifests and the checks within one request a second.
constexpr uint64_t kRemoteIntervalMs = 1'100;
constexpr uint64_t kRemoteManifestEveryMs = 65'000;
constexpr uint64_t kRemoteCheckEveryMs = 600'000;
// One segment a second then keeps up with 14 MiB of writes a second.
constexpr size_t kRemoteUploadBytesMax = size_t{16} << 20;
constexpr uint64_t kFirstAccessPauseUs = 1'000'000;
constexpr uint64_t kAccessPauseUsMax = 60'000'000;
constexpr std::chrono::seconds kFlushTimeout(3);
constexpr uint64_t kFollowSettingsEveryUs = 100'000;
constexpr std::chrono::seconds kRetireTimeout(10);
// An archive that is further behind may be out of reach.
constexpr uint64_t kCompleteExposureMsMax = 10'000;
// A new key usually arrives from a peer within so many polls of the settings.
constexpr int kKeyWaitsMax = 20;
// A leader yields to a fitter member after five election timeouts.
constexpr uint64_t kYieldTimeouts = 15;

// A rehearsal's store has its own indexes, leases and sessions, which no cache can make room for.
Status CheckRehearsalMemory(const server_api::MemoryShares& memory) {
  const auto fits = [&] { return ProcessMemoryBytes() <= memory.rehearsal_ends_bytes; };
  if (fits()) return {};
  ReleaseFreePages();
  if (fits()) return {};
  return ResourceExhausted("memory is short: a rehearsal opens a second store, for which " +
                           std::to_string(memory.limit_bytes >> 20) +
                           " MiB are too little; give the member more memory, or a higher "
                           "--memory-limit");
}

void LogArchiveEvent(bool is_error, const LogEvent& event) {
  if (is_error) {
    KEEL_LOG(kError, event);
  } else {
    KEEL_LOG(kInfo, event);
  }
}

}  // namespace

// An archiver with its threads, for one state of the settings.
class ArchiveRunner::Instance {
 public:
  explicit Instance(ArchiveRunner* runner)
      : runner_(runner), source_(runner->node_, runner->is_replaced_) {
    // After the end of an archive, the cluster may still have to say so at its address.
    if (address().empty() && runner->node_->view()->archive()->catalogue().serial == 0) return;
    opened_ = Open();
    if (!opened_.ok()) ReportAccess(opened_);
  }
  ~Instance() {
    is_stopping_ = true;
    source_.Close();
    if (threads_ != nullptr) threads_->Stop();
  }
  Instance(const Instance&) = delete;
  Instance& operator=(const Instance&) = delete;

  [[nodiscard]] bool IsOutdated() const {
    return source_.IsOutdated() || key_generation_ != KeyGeneration();
  }
  [[nodiscard]] bool is_unwritable() const { return is_unwritable_; }
  // These two are null if there is no archive, or if this member cannot open it.
  [[nodiscard]] Archiver* archiver() const { return archiver_.get(); }
  [[nodiscard]] Rehearsal* rehearsal() const { return rehearsal_.get(); }

  // Returns whether the archiver pauses now.
  bool PauseIfEmpty(bool may_pause) {
    const bool pauses = may_pause && seems_empty_;
    source_.SetPaused(pauses);
    return pauses;
  }

 private:
  [[nodiscard]] std::string address() const {
    return source_.settings().TextOr(kv::Setting::kArchive, "");
  }
  [[nodiscard]] uint64_t KeyGeneration() const {
    return runner_->backup_keys_ == nullptr ? 0 : runner_->backup_keys_->generation();
  }
  [[nodiscard]] Result<backup::Keys> ChooseKeys() const;
  [[nodiscard]] Status Open();
  void StartNotices();
  void CheckAccess(uint64_t pause_us);
  [[nodiscard]] Status TryAccess();
  void ReportAccess(const Status& access);

  ArchiveRunner* const runner_;
  const uint64_t key_generation_ = KeyGeneration();
  backup::Keys keys_;
  Status opened_;
  std::atomic<bool> is_stopping_ = false;
  std::atomic<bool> is_unwritable_ = false;
  std::atomic<bool> seems_empty_ = false;  // although the cluster has archived to this address
  bool has_written_ = false;  // belongs to the thread of rehearsals, like the next field
  bool has_seen_base_ = false;
  // Each of these outlives those below it.
  NodeArchiveSource source_;
  std::unique_ptr<backup::ObjectStore> place_;
  std::shared_ptr<backup::ObjectStore> store_;  // the cluster's folder
  std::unique_ptr<Archiver> archiver_;
  std::unique_ptr<Rehearsal> rehearsal_;
  std::unique_ptr<ReplacementNotices> notices_;
  std::unique_ptr<ArchiveThreads> threads_;
};

Result<backup::Keys> ArchiveRunner::Instance::ChooseKeys() const {
  const backup::Keys& key_file = runner_->key_file_;
  if (address().empty() || key_file.encrypts() ||
      source_.settings().TextOr(kv::Setting::kArchiveEncrypted, "").empty()) {
    return key_file;
  }
  if (runner_->config_.has_own_ca()) return runner_->backup_keys_->ForWriting(source_.sealed_ca());
  return FailedPrecondition(
      "the archive is encrypted: all members need the same --archive-key-file");
}

Status ArchiveRunner::Instance::Open() {
  KEEL_ASSIGN_OR_RETURN(keys_, ChooseKeys());
  const kv::Settings& settings = source_.settings();
  const Clock* const clock = runner_->clock_;
  node::Node* const node = runner_->node_;
  const auto must_stop = [this] { return is_stopping_.load(); };
  const auto open = [access = backup::StoreEnvironment{runner_->disk_, clock, must_stop}](
                        const std::string& at) { return backup::OpenStore(at, access); };
  KEEL_ASSIGN_OR_RETURN(const std::string random, RandomBytes(sizeof(uint64_t)));
  Archiver::Options options{.cluster_id = node->cluster_id(),
                            .member = node->id(),
                            .seed = DecodeFixed64(random.data()),
                            .keys = keys_};
  if (!address().empty()) {
    KEEL_ASSIGN_OR_RETURN(place_, open(address()));
    store_ = backup::FolderOfCluster(*place_, node->cluster_id());
  }
  if (store_ != nullptr && store_->is_remote()) {
    options.interval_ms = kRemoteIntervalMs;
    options.manifest_every_ms = kRemoteManifestEveryMs;
    options.check_every_ms = kRemoteCheckEveryMs;
    options.upload_bytes_max = kRemoteUploadBytesMax;
  }
  threads_ = std::make_unique<ArchiveThreads>(clock);
  archiver_ =
      std::make_unique<Archiver>(source_.WithSettings(std::move(options)),
                                 Archiver::Environment{.clock = clock,
                                                       .executor = threads_->ship.executor(),
                                                       .base_executor = threads_->base.executor(),
                                                       .check_executor = threads_->check.executor(),
                                                       .mark_executor = threads_->mark.executor(),
                                                       .place = place_.get(),
                                                       .source = &source_,
                                                       .open = open,
                                                       .log = LogArchiveEvent});
  archiver_->Start();
  if (store_ == nullptr) return {};
  const Config& config = runner_->config_;
  kv::LevelOptions engine = EngineLimitsOf(config.limits);
  engine.before_write = std::bind_front(CheckRehearsalMemory, config.limits.memory);
  rehearsal_ = std::make_unique<Rehearsal>(Rehearsal::Environment{
      .clock = clock,
      .executor = threads_->rehearsal.executor(),
      .disk = runner_->disk_,
      .node = node,
      .folder = store_,
      .keys = keys_,
      .interval_ms = settings.NumberOr(kv::Setting::kArchiveRehearsalInterval, 0),
      .can_read = [this] { return !is_unwritable_ && (has_seen_base_ || TryAccess().ok()); },
      .must_stop = must_stop,
      .data_dir = config.data_dir,
      .is_encrypted = config.has_encryption_key(),
      .version_max = config.program_version.version_max,
      .engine = std::move(engine)});
  threads_->rehearsal.executor()->Post([this] { CheckAccess(kFirstAccessPauseUs); });
  rehearsal_->Start();
  if (config.has_own_ca()) StartNotices();
  return {};
}

void ArchiveRunner::Instance::StartNotices() {
  const Config& config = runner_->config_;
  notices_ = std::make_unique<ReplacementNotices>(ReplacementNotices::Environment{
      .clock = runner_->clock_,
      .executor = threads_->mark.executor(),
      .node = runner_->node_,
      .place = place_.get(),
      .member_key = {config.peer_rules.own.vouchers, config.peer_tls.issued_key},
      .client_urls = Join(config.advertise_client_urls, ","),
      .on_replaced = runner_->on_replaced_});
  notices_->Start();
}

void ArchiveRunner::Instance::ReportAccess(const Status& access) {
  const bool was_unwritable = is_unwritable_.exchange(!access.ok());
  if (access.ok() && was_unwritable) KEEL_LOG(kInfo, "archive_recovered").Word("step", "check");
  if (!access.ok() && !was_unwritable) {
    KEEL_LOG(kError, "archive_failed").Word("step", "check").Text("reason", access.ToString());
  }
}

// Every member checks that it could continue the archive, and not only when it becomes the leader.
// It repeats that, with growing pauses, until it has seen a base.
void ArchiveRunner::Instance::CheckAccess(uint64_t pause_us) {
  const Status access = TryAccess();
  if (access.code() == Code::kCancelled) return;
  ReportAccess(access);
  if (access.ok() && has_seen_base_) return;
  threads_->rehearsal.executor()->PostAfter(
      pause_us, [this, pause_us] { CheckAccess(std::min(2 * pause_us, kAccessPauseUsMax)); });
}

Status ArchiveRunner::Instance::TryAccess() {
  const backup::Catalogue catalogue = RecordedArchive(*runner_->node_->view()).catalogue;
  const bool is_own = catalogue.cluster_id == runner_->node_->cluster_id();
  // The members of a cluster with its own CA get their keys from each other.
  if (is_own && !runner_->config_.has_own_ca()) {
    KEEL_RETURN_IF_ERROR(backup::CheckKey(catalogue, keys_)
                             .WithContext("all members need the same --archive-key-file"));
  }
  KEEL_RETURN_IF_ERROR(store_->Prepare());
  const backup::Base* const base = is_own ? catalogue.BaseOfEnd() : nullptr;
  // A read comes first, because some servers create a missing bucket for a write.
  const Status read =
      base == nullptr ? store_->ListNames().status() : store_->Open(base->id().Path()).status();
  has_seen_base_ = base != nullptr && read.ok();
  seems_empty_ = base != nullptr && read.code() == Code::kNotFound;
  if (seems_empty_) {
    return FailedPrecondition(store_->address() +
                              " lacks the cluster's newest base: check this member's mount, or its "
                              "AWS_ENDPOINT_URL");
  }
  KEEL_RETURN_IF_ERROR(read);
  if (has_written_) return {};
  KEEL_RETURN_IF_ERROR(CheckArchiveWritable(store_.get(), runner_->node_->id(), *runner_->clock_));
  has_written_ = true;
  return {};
}

ArchiveRunner::ArchiveRunner(const Config& config, FileSystem* disk, const Clock* clock,
                             const BackupKeys* backup_keys)
    : config_(config), disk_(disk), clock_(clock), backup_keys_(backup_keys) {}

ArchiveRunner::~ArchiveRunner() { Stop(); }

Status ArchiveRunner::LoadKey() {
  const Result<backup::Keys> read = backup::Keys::ReadKeyFile(disk_, config_.archive_key_file);
  if (!read.ok()) return read.status().WithContext("--archive-key-file");
  key_file_ = *read;
  return {};
}

Status ArchiveRunner::RebuildStore(const node::StoreRebuild& member,
                                   const std::function<bool()>& must_stop) {
  KEEL_LOG(kWarning, "store_rebuilding")
      .Text("archive", member.record.archive)
      .Text("reason", "the member neither serves nor votes until it has replayed the archive");
  const auto open = [&](const std::string& address) {
    return backup::OpenStore(address, {disk_, clock_, must_stop});
  };
  const auto on_progress = [&] {
    return must_stop() ? Cancelled("the member is stopping") : Status();
  };
  const Status loaded = LoadKey();
  const backup::Keys keys = config_.has_own_ca() ? backup_keys_->held() : key_file_;
  const Result<kv::StoreState> built =
      loaded.ok() ? restore::RebuildStore(member, {open, keys, on_progress}) : loaded;
  if (built.ok()) {
    KEEL_LOG(kWarning, "store_rebuilt")
        .Number("index", built->applied)
        .Text("reason", "a copy from the archive has replaced the damaged store; check the disk");
  } else if (built.status().code() != Code::kCancelled) {
    KEEL_LOG(kError, "store_rebuild_failed").Text("reason", built.status().message());
  }
  return built.status();
}

Status ArchiveRunner::Start(node::Node* node, std::function<bool()> is_replaced,
                            OnReplaced on_replaced) {
  on_replaced_ = std::move(on_replaced);
  is_replaced_ = std::move(is_replaced);
  KEEL_RETURN_IF_ERROR(LoadKey());
  if (!config_.archive.empty()) {
    const auto place = backup::OpenStore(config_.archive, {.files = disk_, .clock = clock_});
    if (!place.ok()) return place.status().WithContext("--archive");
  }
  node_ = node;
  control_ = std::make_unique<RoleThread>("keel-arch-ctl", clock_);
  control_->executor()->Post([this] { FollowSettings(); });
  return {};
}

void ArchiveRunner::FollowSettings() {
  control_->executor()->PostAfter(kFollowSettingsEveryUs, [this] { FollowSettings(); });
  if (!node_->holds_state()) return;  // it may be replaying former addresses
  ReportDegraded();
  MutexLock lock(&mutex_);
  if (instance_ != nullptr && !instance_->IsOutdated()) return;
  lock.Unlock();
  Retire();
  if (config_.has_own_ca() && backup_keys_->LacksCurrent() && ++key_waits_ < kKeyWaitsMax) return;
  key_waits_ = 0;
  auto next = std::make_unique<Instance>(this);
  lock.Lock();
  instance_ = std::move(next);
}

// Only the leader archives, so a host without the credentials, the key or the mount should not
// lead. The check of access is rare, and a leader knows better whether its archive works.
void ArchiveRunner::ReportDegraded() {
  const ArchiveCounts now = counts();
  const node::NodeStatus status = node_->status();
  const uint64_t now_ms = clock_->MonotonicMs();
  if (status.role != raft::Role::kLeader) followed_ms_ = now_ms;
  // An empty directory may stand in for a missing mount. So a new leader begins a new archive there
  // only after a member that sees the real one has had the time to take over.
  const bool may_yield = now_ms < followed_ms_ + kYieldTimeouts * config_.election_ms &&
                         status.config != nullptr && status.config->HasVoterBesides(status.id);
  const MutexLock lock(&mutex_);
  if (instance_ == nullptr) return;
  const bool is_degraded =
      instance_->PauseIfEmpty(may_yield) ||
      (instance_->is_unwritable() && (!now.leader.is_active || now.leader.has_alarm));
  if (std::exchange(is_degraded_, is_degraded) != is_degraded) node_->SetDegraded(is_degraded);
}

// An operator may be leaving a mount that hangs, so the wait for the old archiver has a limit. Like
// that of a deposed leader, it can only finish what it has begun.
void ArchiveRunner::Retire() {
  MutexLock lock(&mutex_);
  std::unique_ptr<Instance> old = std::move(instance_);
  lock.Unlock();
  if (old == nullptr) return;
  auto ended =
      std::async(std::launch::async, [ending = std::move(old)]() mutable { ending.reset(); });
  (void)ended.wait_for(kRetireTimeout);
  retirements_.push_back(std::move(ended));
  std::erase_if(retirements_, [](const std::future<void>& work) {
    return work.wait_for(std::chrono::seconds(0)) == std::future_status::ready;
  });
}

void ArchiveRunner::Flush() {
  if (node_ == nullptr || has_flush_failed_ || !is_enabled() || !counts().leader.is_active) return;
  const Index applied = node_->view()->applied();
  const auto flushed = std::make_shared<std::promise<void>>();
  {
    const MutexLock lock(&mutex_);
    if (instance_ == nullptr || instance_->archiver() == nullptr) return;
    instance_->archiver()->Flush([flushed] { flushed->set_value(); });
  }
  has_flush_failed_ = counts().leader.has_alarm ||
                      flushed->get_future().wait_for(kFlushTimeout) != std::future_status::ready;
  if (const ArchiveCounts::Leader now = counts().leader;
      has_flush_failed_ && now.covered < applied) {
    KEEL_LOG(kWarning, "archive_behind_at_stop")
        .Number("archived", now.covered)
        .Number("applied", applied);
  }
}

void ArchiveRunner::Stop() {
  if (control_ != nullptr) control_->Stop();
  Retire();
  retirements_.clear();
}

bool ArchiveRunner::is_enabled() const {
  return node_ != nullptr &&
         !node_->view()->settings().TextOr(kv::Setting::kArchive, config_.archive).empty();
}

uint64_t ArchiveRunner::rehearsal_interval_ms() const {
  if (!is_enabled()) return 0;
  return node_->view()->settings().NumberOr(kv::Setting::kArchiveRehearsalInterval, 0);
}

bool ArchiveRunner::is_unwritable() const {
  const MutexLock lock(&mutex_);
  return instance_ != nullptr && instance_->is_unwritable();
}

bool ArchiveRunner::IsComplete() const {
  const ArchiveCounts now = counts();
  if (!now.leader.is_active || now.exposure_ms > kCompleteExposureMsMax) return false;
  const RecordedArchive recorded(*node_->view());
  const backup::Base* const base = recorded.catalogue.BaseOfEnd();
  const auto is_bad = [&](const auto& part) { return recorded.rehearsals.IsUnreadable(part); };
  return base != nullptr && !is_bad(*base) &&
         std::ranges::none_of(recorded.catalogue.RunsAfter(base->at.index), is_bad);
}

ArchiveCounts ArchiveRunner::counts() const {
  const MutexLock lock(&mutex_);
  if (!is_enabled()) return {};
  if (instance_ != nullptr && instance_->archiver() != nullptr && !instance_->IsOutdated())
    return instance_->archiver()->counts();
  if (node_->status().role != raft::Role::kLeader) return {};
  // This leader has no archiver yet, or cannot have one, so nothing counts as archived.
  return {.leader = {.is_active = true,
                     .has_alarm = instance_ != nullptr && instance_->is_unwritable()},
          .exposure_ms = kFollowSettingsEveryUs / 1'000};
}

uint64_t ArchiveRunner::rehearsals_skipped() const {
  const MutexLock lock(&mutex_);
  if (instance_ == nullptr || instance_->rehearsal() == nullptr) return 0;
  return instance_->rehearsal()->skipped();
}

std::string ArchiveRunner::List() const {
  if (!is_enabled()) return "";
  const auto view = node_->view();
  const RecordedArchive recorded(*view);
  const backup::Catalogue& catalogue = recorded.catalogue;
  api::ListArchiveResponse response;
  response.set_directory(view->settings().TextOr(kv::Setting::kArchive, config_.archive));
  response.set_is_encrypted(key_file_.encrypts() ||
                            !view->settings().TextOr(kv::Setting::kArchiveEncrypted, "").empty());
  for (const backup::Base& base : catalogue.bases) {
    if (recorded.rehearsals.IsUnreadable(base)) continue;
    api::ListArchiveResponse::Base* const added = response.add_bases();
    added->set_revision(base.at.revision.value());
    added->set_time_ms(base.at.time_ms);
    added->set_size_bytes(base.size_bytes);
    added->set_key_id(base.key_id);
  }
  response.set_segments(catalogue.CountSegments());
  response.set_gaps(catalogue.Gaps().size() +
                    backup::CountUnreadable(catalogue, recorded.rehearsals));
  response.set_size_bytes(catalogue.SizeBytes());
  return response.SerializeAsString();
}

}  // namespace keel::server
