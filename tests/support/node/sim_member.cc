#include "tests/support/node/sim_member.h"

#include <utility>

#include "server/node/replacement.h"
#include "tests/support/node/tcp_transport.h"

namespace keel::node_test {

namespace {

constexpr char kDirectory[] = "/data";
constexpr uint64_t kClusterId = 7;

simfs::Loss AnyLoss(Prng* prng) {
  constexpr simfs::LossMode kModes[] = {simfs::LossMode::kNothing,   simfs::LossMode::kEverything,
                                        simfs::LossMode::kSectors,   simfs::LossMode::kNamesLost,
                                        simfs::LossMode::kNamesKept, simfs::LossMode::kZeroed};
  return {.mode = kModes[prng->Below(std::size(kModes))], .seed = prng->Next()};
}

// These sizes are small, so that LevelDB writes and compacts SSTables within one seed.
kv::LevelOptions LevelOptionsOf(FileSystem* files, const Clock* clock) {
  return {.files = files,
          .clock = clock,
          .deterministic = true,
          .cache_bytes = 256 << 10,
          .write_buffer_bytes = 64 << 10,
          .sstable_bytes = 32 << 10,
          .sync_every_bytes = 8 << 10,
          .small_batch_records_max = 5,
          .inline_bytes_max = 20,
          .value_file_bytes = 16 << 10,
          .open_files_max = 100};
}

// Deletes everything in the directory, but not the directory itself.
Status RemoveTree(FileSystem* files, const std::string& directory) {
  KEEL_ASSIGN_OR_RETURN(const std::vector<std::string> names, files->List(directory));
  for (const std::string& name : names) {
    const std::string path = directory + "/" + name;
    if (!files->Remove(path).ok()) {
      KEEL_RETURN_IF_ERROR(RemoveTree(files, path));
      KEEL_RETURN_IF_ERROR(files->RemoveDirectory(path));
    }
  }
  return files->SyncDirectory(directory);
}

}  // namespace

SimMember::SimMember(Options options)
    : options_(std::move(options)),
      clock_(options_.world, options_.wall_ahead_us),
      prng_(options_.world->prng().Fork()),
      states_({}) {}

SimMember::~SimMember() {
  if (node_ != nullptr) options_.network->SetSink(id_, nullptr);
  EndRoles();
}

Result<std::unique_ptr<node::MemberFiles>> SimMember::OpenFiles() {
  return node::MemberFiles::Open(
      &files_, {.directory = kDirectory,
                .cluster_token = "simulated",
                .random = (options_.number << 32) + prng_.Next() % 1'000'000 + 1});
}

Status SimMember::Install(const raft::Config& config, const node::Membership& membership) {
  KEEL_ASSIGN_OR_RETURN(const auto files, OpenFiles());
  node::MemberRecord record = files->record();
  record.phase = node::MemberPhase::kMember;
  record.cluster_id = kClusterId;
  record.config = config.Encode(membership.Encode());
  return files->Save(record);
}

Status SimMember::InstallAsJoiner() {
  KEEL_ASSIGN_OR_RETURN(const auto files, OpenFiles());
  node::MemberRecord record = files->record();
  record.phase = node::MemberPhase::kMember;
  record.cluster_id = kClusterId;
  id_ = record.member;
  return files->Save(record);
}

Status SimMember::Start() {
  ++starts_;
  failure_ = Status();
  has_stopped_ = is_paused_ = false;
  node_role_ = std::make_unique<SimExecutor>(options_.world, SimExecutor::Pace{});
  wal_role_ = std::make_unique<SimExecutor>(options_.world, SimExecutor::Pace{20, 1'500});
  apply_role_ = std::make_unique<SimExecutor>(options_.world, SimExecutor::Pace{0, 300});
  pool_role_ = std::make_unique<SimExecutor>(options_.world, SimExecutor::Pace{0, 1'000});
  transfer_role_ = std::make_unique<SimExecutor>(options_.world, SimExecutor::Pace{0, 1'000});
  const Status opened = OpenNode();
  if (!opened.ok()) {
    EndRoles();
    return opened;
  }
  if (options_.on_opened) options_.on_opened(this);
  if (tcp_transport_ != nullptr) {
    tcp_transport_->Join(node_.get(), node_->cluster_id());
  } else {
    options_.network->SetSink(id_, node_.get());
  }
  node_->Start();
  return {};
}

Status SimMember::OpenNode() {
  KEEL_ASSIGN_OR_RETURN(auto files, OpenFiles());
  id_ = files->record().member;
  node::NodeOptions node_options = options_.node;
  kv::LevelOptions level_options = LevelOptionsOf(&files_, &clock_);
  if (tune_) tune_(&node_options, &level_options);
  node::Node::Environment environment;
  environment.clock = &clock_;
  environment.roles = {node_role_.get(), wal_role_.get(), apply_role_.get(), pool_role_.get(),
                       transfer_role_.get()};
  environment.files = &files_;
  environment.states = &states_;
  if (options_.level_engine) {
    KEEL_ASSIGN_OR_RETURN(level_states_,
                          node::LevelEngineStorage::Open(level_options, files->kv_directory()));
    environment.states = level_states_.get();
  }
  MakeTransport(*files, &environment);
  environment.on_failed = [this](const Status& status) { failure_ = status; };
  environment.on_notice = [this](const raft::Notice& notice) { notices_.push_back(notice); };
  if (options_.on_environment) options_.on_environment(this, &environment);
  node_options.directory = kDirectory;
  node_options.program_version = program_version_;
  node_options.force_new_cluster = forces_new_cluster_;
  node_options.void_entry = void_entry_;
  node_options.seed = prng_.Next();
  KEEL_ASSIGN_OR_RETURN(node_,
                        node::Node::Open(node_options, std::move(environment), std::move(files)));
  return {};
}

void SimMember::MakeTransport(const node::MemberFiles& files,
                              node::Node::Environment* environment) {
  if (options_.tcp == nullptr) {
    transport_ = std::make_unique<SimTransport>(options_.network, id_);
    environment->transport = transport_.get();
    return;
  }
  tcp_transport_ = std::make_unique<TcpTransport>(TcpTransport::Options{
      .self = {.member = id_,
               .boot = raft::BootId(files.vote().boot),
               .version_max = program_version_.version_max},
      .executor = node_role_.get(),
      .clock = &clock_,
      .network = options_.network,
      .tcp = options_.tcp,
      .dns = options_.dns,
      .election_timeout_ms = options_.node.raft.election_timeout_ms,
      .seed = prng_.Next(),
      .commit = [this] { return node_->core().commit(); },
      .on_replaced =
          [this, is_running = std::make_shared<bool>()](uint64_t successor,
                                                        const std::set<uint64_t>& ancestors) {
            if (std::exchange(*is_running, true)) return;
            node::FenceReplacedCluster(node_.get(), node_role_.get(),
                                       {successor, ancestors, [] { return true; },
                                        [is_running](bool /*is_fenced*/) { *is_running = false; }});
          }});
  environment->transport = tcp_transport_.get();
  environment->on_members = [this](auto members, auto config) {
    tcp_transport_->SetMembers(members, std::move(config));
  };
}

bool SimMember::IsRefusedAsRemoved() const {
  return tcp_transport_ != nullptr && tcp_transport_->is_removed();
}

// The executors go before the node, and destroy the tasks that never ran.
void SimMember::EndRoles() {
  if (tcp_transport_ != nullptr) options_.tcp->EndProcess(id_, /*loses_power=*/false);
  tcp_transport_.reset();
  transfer_role_.reset();
  pool_role_.reset();
  apply_role_.reset();
  wal_role_.reset();
  node_role_.reset();
  node_.reset();
  level_states_.reset();
}

void SimMember::Kill() { KillWith(AnyLoss(&prng_)); }

// The disk crashes first, so that destructors can no longer write to it.
void SimMember::KillWith(const simfs::Loss& loss) {
  options_.network->SetSink(id_, nullptr);
  if (options_.tcp != nullptr && loss.mode != simfs::LossMode::kNothing) {
    options_.tcp->EndProcess(id_, /*loses_power=*/true);
  }
  files_.Crash(loss);
  EndRoles();
  if (loss.mode == simfs::LossMode::kNothing) return;
  states_.Crash(&prng_);
}

simfs::Loss SimMember::AnyLossNow() {
  const std::vector<simfs::Loss> all = files_.Losses({.seeds = 1, .cuts_max = 4});
  if (all.empty() || prng_.OneIn(3)) return AnyLoss(&prng_);
  simfs::Loss loss = all[prng_.Below(all.size())];
  if (loss.mode != simfs::LossMode::kPrefix) loss.seed = prng_.Next();
  return loss;
}

Status SimMember::StopCleanly() {
  BeginStop();
  (void)options_.world->RunUntil([&] { return has_stopped_; }, 30'000'000);
  const Status status =
      has_stopped_ ? stopped_with_ : DeadlineExceeded("the node did not stop in time");
  EndStopped();
  return status;
}

void SimMember::BeginStop() {
  node_->Stop([this](const Status& how) {
    has_stopped_ = true;
    stopped_with_ = how;
  });
}

void SimMember::EndStopped() {
  options_.network->SetSink(id_, nullptr);
  EndRoles();
}

void SimMember::SetPaused(bool paused) {
  is_paused_ = paused;
  for (SimExecutor* role : {node_role_.get(), wal_role_.get(), apply_role_.get(), pool_role_.get(),
                            transfer_role_.get()}) {
    role->SetStalled(paused);
  }
}

void SimMember::CheckBetweenTasks() {
  node_role_->SetCheck([this] { node_->CheckInvariants(); });
  wal_role_->SetCheck([this] { node_->CheckInvariants(); });
  // The store's checks walk all watchers, sessions and blocks of keys, which takes much longer than
  // a batch. A wrong sum or index stays wrong, so it is still found a few batches later.
  constexpr uint64_t kApplyTasksPerCheck = 32;
  apply_role_->SetCheck([this, tasks = uint64_t{0}]() mutable {
    if (tasks++ % kApplyTasksPerCheck == 0) node_->CheckInvariants();
  });
}

void SimMember::AfterDisk(Task task) { wal_role_->Post(std::move(task)); }

Status SimMember::LoseState() {
  states_.Wipe();
  if (!options_.level_engine) return {};
  const std::string root = std::string(kDirectory) + "/kv";
  if (!files_.Exists(root).value()) return {};
  KEEL_RETURN_IF_ERROR(RemoveTree(&files_, root));
  return files_.RemoveDirectory(root);
}

}  // namespace keel::node_test
