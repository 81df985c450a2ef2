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
#include "base/coding.h"
#include "server/observe/log.h"
#include "server/settings/archive_trial.h"

namespace keel::server {

namespace {

// This leaves room for the merges and deletes within one request a second.
constexpr uint64_t kRemoteIntervalMs = 1'100;
// With the deletion of old tips, an idle cluster sends S3 less than a request a minute.
constexpr uint64_t kRemoteTipEveryMs = 65'000;
constexpr uint64_t kRemoteOwnerCheckMs = 1'200'000;
// One segment a second then keeps up with 14 MiB of writes a second.
constexpr size_t kRemoteSegmentBytesMax = size_t{16} << 20;
constexpr uint64_t kFirstAccessPauseUs = 1'000'000;
constexpr uint64_t kAccessPauseUsMax = 60'000'000;
constexpr std::chrono::seconds kFlushTimeout(3);
constexpr std::chrono::milliseconds kFlushPoll(10);
constexpr uint64_t kFollowSettingsEveryUs = 100'000;
constexpr std::chrono::seconds kRetireTimeout(10);
// A leader yields to a fitter member after five election timeouts.
constexpr uint64_t kYieldTimeouts = 15;

Result<std::string> ListArchive(const std::string& address, bool is_encrypted,
                                backup::ObjectStore* archive) {
  KEEL_ASSIGN_OR_RETURN(const backup::Catalogue catalogue, backup::ListCatalogue(archive));
  api::ListArchiveResponse response;
  response.set_directory(address);
  response.set_is_encrypted(is_encrypted);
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

}  // namespace

// An archiver with its threads, for one state of the settings.
class ArchiveRunner::Instance {
 public:
  explicit Instance(ArchiveRunner* runner) : runner_(runner), source_(runner->node_) {
    if (address().empty()) return;
    opened_ = Open();
    if (!opened_.ok()) ReportAccess(opened_);
  }
  ~Instance() {
    is_stopping_ = true;
    source_.Close();
    if (threads_ == nullptr) return;
    threads_->Stop();
    NoteOwnTerm();
  }
  Instance(const Instance&) = delete;
  Instance& operator=(const Instance&) = delete;

  [[nodiscard]] bool IsOutdated() const { return source_.IsOutdated(); }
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

  void NoteOwnTerm() const {
    if (archiver_ == nullptr) return;
    const Term term = archiver_->counts().own_term;
    if (term > runner_->own_term_.load()) runner_->own_term_ = term;
  }

  void List(OnceCallback<Result<std::string>> done) {
    if (!opened_.ok()) return std::move(done)(opened_);
    if (threads_ == nullptr) return std::move(done)(std::string());
    threads_->base.executor()->Post([this, done = std::move(done)]() mutable {
      std::move(done)(ListArchive(address(), !runner_->key_.empty(), store_.get()));
    });
  }

  [[nodiscard]] std::string address() const {
    return source_.settings().TextOr(kv::Setting::kArchive, "");
  }

 private:
  [[nodiscard]] Status Open();
  void CheckAccess(uint64_t pause_us);
  [[nodiscard]] Status TryAccess();
  void ReportAccess(const Status& access);

  ArchiveRunner* const runner_;
  Status opened_;
  std::atomic<bool> is_stopping_ = false;
  std::atomic<bool> is_unwritable_ = false;
  std::atomic<bool> seems_empty_ = false;  // although the cluster has archived to this address
  bool has_written_ = false;  // belongs to the thread of rehearsals, like the next field
  bool has_seen_base_ = false;
  // Each of these outlives those below it.
  NodeArchiveSource source_;
  std::unique_ptr<backup::ObjectStore> place_;
  std::unique_ptr<backup::ObjectStore> store_;
  std::unique_ptr<Archiver> archiver_;
  std::unique_ptr<Rehearsal> rehearsal_;
  std::unique_ptr<ArchiveThreads> threads_;
};

Status ArchiveRunner::Instance::Open() {
  const kv::Settings& settings = source_.settings();
  const Clock* const clock = runner_->clock_;
  node::Node* const node = runner_->node_;
  if (runner_->key_.empty() && !settings.TextOr(kv::Setting::kArchiveEncrypted, "").empty()) {
    return FailedPrecondition(
        "the archive is encrypted: all members need the same --archive-key-file");
  }
  const auto must_stop = [this] { return is_stopping_.load(); };
  KEEL_ASSIGN_OR_RETURN(place_, backup::OpenStore(address(), {runner_->disk_, clock, must_stop}));
  store_ = backup::ArchiveOfCluster(*place_, node->cluster_id());
  KEEL_ASSIGN_OR_RETURN(const std::string random, backup::RandomBytes(sizeof(uint64_t)));
  threads_ = std::make_unique<ArchiveThreads>(clock);
  Archiver::Options options{.cluster_id = node->cluster_id(),
                            .member = node->id(),
                            .new_owner = DecodeFixed64(random.data()) | 1,
                            .key = runner_->key_,
                            .own_term = runner_->own_term_};
  if (store_->is_remote()) {
    options.interval_ms = kRemoteIntervalMs;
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
  archiver_ =
      std::make_unique<Archiver>(source_.WithSettings(std::move(options)),
                                 Archiver::Environment{.clock = clock,
                                                       .executor = threads_->ship.executor(),
                                                       .base_executor = threads_->base.executor(),
                                                       .store = store_.get(),
                                                       .source = &source_,
                                                       .log = log});
  rehearsal_ = std::make_unique<Rehearsal>(
      runner_->config_, Rehearsal::Environment{.clock = clock,
                                               .executor = threads_->rehearsal.executor(),
                                               .disk = runner_->disk_,
                                               .node = node,
                                               .archiver = archiver_.get(),
                                               .place = place_.get(),
                                               .archive = store_.get(),
                                               .key = runner_->key_,
                                               .interval_ms = settings.NumberOr(
                                                   kv::Setting::kArchiveRehearsalInterval, 0),
                                               .must_stop = must_stop});
  threads_->ship.executor()->Post([this] { archiver_->Start(); });
  threads_->rehearsal.executor()->Post([this] { CheckAccess(kFirstAccessPauseUs); });
  rehearsal_->Start();
  return {};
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

// The listing comes first, because some servers create a missing bucket for a write.
Status ArchiveRunner::Instance::TryAccess() {
  const bool has_archived = !source_.Poll().marked.IsNone();
  KEEL_RETURN_IF_ERROR(store_->Prepare());
  KEEL_ASSIGN_OR_RETURN(const backup::Catalogue catalogue, backup::ListCatalogue(store_.get()));
  if (!has_written_) {
    KEEL_RETURN_IF_ERROR(
        CheckArchiveWritable(store_.get(), runner_->node_->id(), *runner_->clock_));
    has_written_ = true;
  }
  has_seen_base_ = !catalogue.bases.empty();
  seems_empty_ = has_archived && !has_seen_base_;
  if (seems_empty_) {
    return FailedPrecondition(store_->address() +
                              " is empty, but the cluster has an archive: check this member's "
                              "mount, or its AWS_ENDPOINT_URL");
  }
  return CheckArchiveKey(store_.get(), catalogue, runner_->key_);
}

ArchiveRunner::ArchiveRunner(const Config& config, FileSystem* disk, const Clock* clock)
    : config_(config), disk_(disk), clock_(clock) {}

ArchiveRunner::~ArchiveRunner() { Stop(); }

Status ArchiveRunner::Start(node::Node* node) {
  if (!config_.archive_key_file.empty()) {
    const Result<std::string> read = backup::ReadKeyFile(disk_, config_.archive_key_file);
    if (!read.ok()) return read.status().WithContext("--archive-key-file");
    key_ = *read;
  }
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
  ReportHandicap();
  MutexLock lock(&mutex_);
  if (instance_ != nullptr && !instance_->IsOutdated()) return;
  const std::string old_address = instance_ == nullptr ? "" : instance_->address();
  lock.Unlock();
  if (!old_address.empty()) NoteMove(old_address);
  Retire();
  auto next = std::make_unique<Instance>(this);
  lock.Lock();
  instance_ = std::move(next);
}

// A forgotten --restore-from must not bring back the state from before a move as the newest one.
// Every member writes the note, because the old storage may be failing.
void ArchiveRunner::NoteMove(const std::string& old_address) {
  const auto view = node_->view();
  const kv::SettingValue* const now = view->settings().Find(kv::Setting::kArchive);
  if (now == nullptr || now->text == old_address) return;
  retirements_.push_back(std::async(std::launch::async, [this, old_address, entry = now->since] {
    const auto deadline = std::chrono::steady_clock::now() + kRetireTimeout;
    const auto is_late = [deadline] { return std::chrono::steady_clock::now() >= deadline; };
    const auto place = backup::OpenStore(old_address, {disk_, clock_, is_late});
    const std::string name = backup::MovedName(entry, {.written_ms = clock_->WallMs()});
    const Status noted = place.ok()
                             ? backup::ArchiveOfCluster(**place, node_->cluster_id())->Put(name, "")
                             : place.status();
    if (!noted.ok()) KEEL_LOG(kWarning, "archive_move_not_noted").Text("reason", noted.message());
  }));
}

// Only the leader archives, so a host without the credentials, the key or the mount should not
// lead. The check of access is rare, and a leader knows better whether its archive works.
void ArchiveRunner::ReportHandicap() {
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
  const bool is_handicapped = instance_->PauseIfEmpty(may_yield) ||
                              (instance_->is_unwritable() && (!now.leads || now.has_alarm));
  if (std::exchange(is_handicapped_, is_handicapped) != is_handicapped)
    node_->SetHandicap(is_handicapped);
}

// An operator may be leaving a mount that hangs, so the wait for the old archiver has a limit. Like
// that of a deposed leader, it can only finish what it has begun.
void ArchiveRunner::Retire() {
  MutexLock lock(&mutex_);
  std::unique_ptr<Instance> old = std::move(instance_);
  lock.Unlock();
  if (old == nullptr) return;
  old->NoteOwnTerm();
  auto ended =
      std::async(std::launch::async, [ending = std::move(old)]() mutable { ending.reset(); });
  (void)ended.wait_for(kRetireTimeout);
  retirements_.push_back(std::move(ended));
  std::erase_if(retirements_, [](const std::future<void>& work) {
    return work.wait_for(std::chrono::seconds(0)) == std::future_status::ready;
  });
}

void ArchiveRunner::Flush() {
  if (node_ == nullptr || has_flush_failed_ || !counts().leads) return;
  const auto deadline = std::chrono::steady_clock::now() + kFlushTimeout;
  const Index applied = node_->view()->applied();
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
  {
    const MutexLock lock(&mutex_);
    if (instance_ == nullptr || instance_->archiver() == nullptr) return;
    instance_->archiver()->RequestTip([tipped] { tipped->set_value(); });
  }
  has_flush_failed_ = tipped->get_future().wait_until(deadline) != std::future_status::ready;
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

ArchiveCounts ArchiveRunner::counts() const {
  const MutexLock lock(&mutex_);
  if (instance_ != nullptr && instance_->archiver() != nullptr)
    return instance_->archiver()->counts();
  if (!is_enabled() || node_->status().role != raft::Role::kLeader) return {};
  // This leader has no archiver yet, or cannot have one, so nothing counts as archived.
  return {.leads = true,
          .exposure_ms = kFollowSettingsEveryUs / 1'000,
          .has_alarm = instance_ != nullptr && instance_->is_unwritable()};
}

RehearsalCounts ArchiveRunner::rehearsal_counts() const {
  const MutexLock lock(&mutex_);
  if (instance_ == nullptr || instance_->rehearsal() == nullptr) return {};
  return instance_->rehearsal()->counts();
}

void ArchiveRunner::List(OnceCallback<Result<std::string>> done) {
  const MutexLock lock(&mutex_);
  if (instance_ == nullptr) return std::move(done)(std::string());
  instance_->List(std::move(done));
}

void ArchiveRunner::AddTo(admin::Page* page) const {
  using Kind = admin::Page::Kind;
  const ArchiveCounts now = counts();
  page->Add({"keel_archive_enabled", "1 if the cluster has an archive."}, is_enabled() ? 1 : 0);
  page->Add({"keel_archive_unwritable",
             "1 if this member has not been able to write the archive since its start."},
            is_unwritable() ? 1 : 0);
  page->Add({"keel_archive_restorable_seconds",
             "On the leader: the newest moment that can be restored, in seconds since 1970."},
            static_cast<double>(now.restorable_ms) / 1e3);
  page->Add(
      {"keel_archive_cleaning_postponed",
       "On the leader: 1 if old objects could not be merged or deleted, as with object lock."},
      now.is_cleaning_failing ? 1 : 0);
  page->Add({"keel_archive_base_failed", "On the leader: 1 if its last base has failed."},
            now.has_base_failed ? 1 : 0);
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
            static_cast<double>(rehearsal_interval_ms()) / 1e3);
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
