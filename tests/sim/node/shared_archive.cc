#include "tests/sim/node/shared_archive.h"

#include <algorithm>
#include <utility>

#include "base/check.h"
#include "tests/support/backup/sim_archiver.h"

namespace keel::nodesim {

namespace {

constexpr uint64_t kSharedArchiveWatchUs = 10'000;
constexpr uint64_t kGapKey = 1;
constexpr node_test::SimExecutor::Pace kSlow{.least_us = 20'000, .most_us = 900'000};

}  // namespace

// The archiver that runs beside a node while its process lives.
struct SharedArchive::Process {
  Process(SharedArchive* shared_archive, node_test::SimMember* its_member)
      : member(its_member),
        source(&member->node()),
        beside({.world = shared_archive->options_.world,
                .clock = &member->clock(),
                .store = &shared_archive->store_,
                .source = &source},
               source.WithSettings(shared_archive->ArchiverOptions(member->id())),
               [shared_archive](bool, const std::string& line) { shared_archive->OnLine(line); }) {}

  void SetSlow(bool slow) {
    beside.ship.SetPace(slow ? kSlow : node_test::SimArchiver::kUsual);
    beside.base.SetPace(slow ? kSlow : node_test::SimArchiver::kUsual);
    beside.check.SetPace(slow ? kSlow : node_test::SimArchiver::kUsual);
  }
  [[nodiscard]] bool IsCurrent() const {
    return beside.ship.IsCurrent() || beside.base.IsCurrent() || beside.check.IsCurrent();
  }

  node_test::SimMember* const member;
  bool is_paused = false;
  uint64_t operations_left = 0;  // operations until the member dies; 0 means that it lives
  std::function<void()> dies;
  bool is_dead = false;
  bool leads = false;
  // The member's segment count when it became the leader; none after it has written to the archive.
  std::optional<uint64_t> segments_before;

  server::NodeArchiveSource source;
  node_test::SimArchiver beside;
};

SharedArchive::SharedArchive(Options options) : options_(std::move(options)), prng_(options_.seed) {
  if (!is_on()) return;
  KEEL_CHECK(disk_.CreateDirectory(std::string(kMount)).ok())
      << "creating a directory on the empty archive disk failed";
  disk_.SetHook([this](const simfs::Operation& operation) { return OnOperation(operation); });
  faults_.now_ms = [this] { return options_.world->now_us() / 1'000; };
  faults_.listing_lag_ms = options_.profile.listing_lag_ms;
  faults_.delay_of_upload = [this](const std::string& /*path*/) -> uint64_t {
    return errors_per_mille_ > 0 && prng_.OneIn(4) ? prng_.Between(1, 5'000) : 0;
  };
  options_.timeline->After(kSharedArchiveWatchUs, [this] { Watch(); });
}

// Tasks that never ran remove their unfinished files when they are destroyed. By then the hook must
// not look for the process that does so.
SharedArchive::~SharedArchive() { disk_.SetHook({}); }

server::Archiver::Options SharedArchive::ArchiverOptions(NodeId member) {
  const ArchiveProfile& profile = options_.profile;
  return {.cluster_id = kCluster,
          .member = member,
          .seed = prng_.Next(),
          .address = std::string(kMount),
          .keys = backup::Keys::OfKeyFile(profile.key),
          .interval_ms = profile.interval_ms,
          .upload_bytes_max = profile.segment_bytes_max,
          .segment_bytes = profile.segment_bytes_max,
          .segment_pieces = profile.segment_pieces,
          .base_interval_ms = profile.base_interval_ms,
          .retention = {profile.retention_ms, profile.daily_bases},
          .manifest_every_ms = 2'000,
          .check_every_ms = 1'000,
          .garbage_kept_ms = 500,
          .retry_ms = 200};
}

void SharedArchive::OnOpened(node_test::SimMember* member) {
  if (!is_on()) return;
  auto& process = processes_[member->id()];
  process = std::make_unique<Process>(this, member);
  process->SetSlow(is_slow_);
}

void SharedArchive::OnEnding(NodeId member) {
  if (is_on()) options_.phases->End(sim::Phase::kHandOver, member.value());
  processes_.erase(member);
}

SharedArchive::Process* SharedArchive::Current() {
  for (const auto& [id, process] : processes_) {
    if (process->IsCurrent()) return process.get();
  }
  return nullptr;
}

simfs::Fault SharedArchive::OnOperation(const simfs::Operation& operation) {
  const auto fails = [&operation](const char* why) {
    return simfs::Fault{.kind = simfs::Fault::Kind::kError,
                        .status = Unavailable(operation.path + ": " + why)};
  };
  Process* const process = Current();
  if (process == nullptr) return {};
  if (!process->is_dead && process->operations_left > 0 && --process->operations_left == 0) {
    process->is_dead = true;
    options_.timeline->After(0, std::move(process->dies));
  }
  if (process->is_dead) return fails("its process is dead");
  if (errors_per_mille_ > 0 && prng_.Below(1'000) < errors_per_mille_) {
    return fails("Input/output error");
  }
  if (operation.kind == simfs::OperationKind::kRemove && profile().refuses_deletes &&
      !prng_.OneIn(4)) {
    return fails("the object is locked");
  }
  return {};
}

void SharedArchive::SetSlow(bool slow) {
  is_slow_ = slow;
  for (const auto& [id, process] : processes_) process->SetSlow(slow);
}

void SharedArchive::SetFull(bool full) {
  disk_.SetCapacity(full ? disk_.UsedBytes() + 1 + prng_.Below(2'048) : 0);
}

void SharedArchive::SetErrors(uint32_t per_mille) { errors_per_mille_ = per_mille; }

void SharedArchive::LosePower() {
  const std::vector<simfs::Loss> all = disk_.Losses({.seeds = 1, .cuts_max = 4});
  simfs::Loss loss = all[prng_.Below(all.size())];
  if (loss.mode != simfs::LossMode::kPrefix) loss.seed = prng_.Next();
  options_.log("the archive loses power: " + loss.ToString());
  disk_.Crash(loss);
}

void SharedArchive::KillWithin(NodeId member, std::function<void()> dies) {
  const auto found = processes_.find(member);
  if (found == processes_.end() || found->second->operations_left > 0) return;
  found->second->operations_left = prng_.Between(1, 20);
  found->second->dies = std::move(dies);
}

void SharedArchive::CancelDeaths() {
  for (const auto& [id, process] : processes_) {
    process->operations_left = 0;
    process->is_dead = false;
  }
}

void SharedArchive::SetPaused(NodeId member, bool paused) {
  const auto found = processes_.find(member);
  if (found == processes_.end()) return;
  found->second->is_paused = paused;
  found->second->beside.ship.SetStalled(paused);
  found->second->beside.base.SetStalled(paused);
  found->second->beside.check.SetStalled(paused);
}

std::optional<server::ArchiveCounts> SharedArchive::CountsOf(NodeId member) const {
  const auto found = processes_.find(member);
  if (found == processes_.end()) return std::nullopt;
  return found->second->beside.archiver.counts();
}

const kv::ArchiveRecord& SharedArchive::record() {
  for (const auto& [id, process] : processes_) {
    const auto records = process->member->node().view()->archive();
    if (records->catalogue().serial > record_.serial) record_ = records->catalogue();
  }
  return record_;
}

void SharedArchive::OnLine(const std::string& line) {
  options_.log("archive: " + line);
  if (line.starts_with("event=archive_gap")) {
    options_.phases->Begin(sim::Phase::kGap, kGapKey);
  } else if (line.starts_with("event=archive_base ")) {
    options_.phases->End(sim::Phase::kGap, kGapKey);
  }
}

// Replaces an archiver whose settings have changed, as server::ArchiveRunner does.
void SharedArchive::FollowSettings() {
  for (auto& [id, process] : processes_) {
    const bool is_disturbed =
        process->is_paused || process->is_dead || process->operations_left > 0;
    if (is_disturbed || !process->source.IsOutdated()) continue;
    options_.log("archive: new settings on member " + std::to_string(id.value()));
    options_.phases->End(sim::Phase::kHandOver, id.value());
    process->source.Close();
    process = std::make_unique<Process>(this, process->member);
    process->SetSlow(is_slow_);
  }
}

void SharedArchive::Watch() {
  FollowSettings();
  (void)record();
  for (const auto& [id, process] : processes_) WatchHandOver(id, process.get());
  options_.timeline->After(kSharedArchiveWatchUs, [this] { Watch(); });
}

void SharedArchive::WatchHandOver(NodeId id, Process* process) {
  const bool leads = process->member->node().core().role() == raft::Role::kLeader;
  const server::ArchiveCounts counts = process->beside.archiver.counts();
  shipped_ = std::max(shipped_, counts.leader.shipped);
  if (leads && !process->leads) {
    process->segments_before = counts.segments;
    options_.phases->Begin(sim::Phase::kHandOver, id.value());
  }
  process->leads = leads;
  if (!process->segments_before.has_value()) return;
  const bool goes_on = counts.leader.is_active &&
                       (counts.segments > *process->segments_before || counts.exposure_ms == 0);
  if (leads && !goes_on) return;
  process->segments_before.reset();
  options_.phases->End(sim::Phase::kHandOver, id.value());
}

}  // namespace keel::nodesim
