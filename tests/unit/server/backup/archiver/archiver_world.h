// Simulates clusters that have archivers, for tests of server/backup/archiver. The members of a
// cluster share one log, and all clusters share the disk of the archive. A test owns everything.
// One thread.
#pragma once

#include <gmock/gmock.h>
#include <gtest/gtest.h>

#include <map>
#include <memory>
#include <string>
#include <vector>

#include "kv/snapshot/snapshot_reader.h"
#include "server/backup/archive/verify.h"
#include "server/backup/store/directory_store.h"
#include "server/node/apply/state_machine.h"
#include "server/node/messages/envelope.h"
#include "tests/support/backup/restored_state.h"
#include "tests/support/backup/sim_archiver.h"
#include "tests/support/backup/unreliable_store.h"
#include "tests/support/kv/memory_engine.h"
#include "tests/support/simfs/simulated_file_system.h"

namespace keel::server {

using node_test::SimClock;
using node_test::SimExecutor;
using node_test::World;
using testing::HasSubstr;
using testing::IsEmpty;

inline constexpr uint64_t kCluster = 5;
inline constexpr uint64_t kMs = 1'000;

// The disk of the archive, and the addresses on it.
struct Site {
  explicit Site(World* its_world) : world(its_world) {
    faults.now_ms = [its_world] { return its_world->now_us() / kMs; };
    for (const char* address : {"/archive", "/other"})
      KEEL_CHECK(files.CreateDirectory(address).ok());
  }
  [[nodiscard]] std::unique_ptr<backup::ObjectStore> Open(const std::string& address) {
    return std::make_unique<backup::UnreliableStore>(
        std::make_shared<backup::DirectoryStore>(
            backup::DirectoryStore::Options{.files = &files, .directory = address}),
        &faults);
  }

  World* const world;
  simfs::SimulatedFileSystem files;
  backup::StoreFaults faults;
};

// The log and the state that all members of a cluster share. An entry is applied when it is added.
class Log {
 public:
  using Keys = std::map<std::string, std::string>;

  explicit Log(World* world) : world_(world) { Open(std::make_unique<kv::MemoryEngine>()); }
  // Begins with a copy of the state. It has the entries and the keys of `disks`, unless that is
  // null.
  Log(World* world, std::shared_ptr<const kv::ReadView> view, const Log* disks) : world_(world) {
    term = view->applied_term().Next();
    base = first_ = view->applied();
    kv::SnapshotReader reader(std::move(view), {});
    kv::SnapshotInstaller installer({.engine = std::make_unique<kv::MemoryEngine>()});
    for (std::string chunk; !(chunk = reader.Next().value()).empty();)
      KEEL_CHECK(installer.Add(chunk).ok());
    Open(installer.Finish().value());
    if (disks == nullptr) return;
    entries_ = disks->entries_;
    keys_ = disks->keys_;
    base = disks->base;
    first_ = disks->first_;
  }

  void Append(kv::Operation operation, uint64_t stamped_ms) {
    const std::string command = kv::EncodeClusterCommand(std::move(operation));
    const node::Envelope envelope{.id = {.proposer = NodeId(1)},
                                  .stamped_ms = stamped_ms,
                                  .monotonic_ms = world_->now_us() / kMs,
                                  .command = command};
    entries_.push_back({.term = term,
                        .index = last().Next(),
                        .payload = node::EncodeEnvelopes({&envelope, 1}).front()});
    KEEL_CHECK(machine_->Apply({&entries_.back(), 1}).ok());
    committed_us_[last()] = world_->now_us();
  }
  void Put(const std::string& key, const std::string& value, uint64_t stamped_ms) {
    Keys keys = keys_.rbegin()->second;
    Append(kv::PutOp{.key = key, .value = value}, stamped_ms);
    keys[key] = value;
    keys_[view()->revision()] = std::move(keys);
  }

  [[nodiscard]] Index last() const { return first_ + entries_.size(); }
  [[nodiscard]] const raft::Entry& At(Index index) const { return entries_[index - first_ - 1]; }
  [[nodiscard]] std::shared_ptr<const kv::ReadView> view() const { return machine_->view(); }
  [[nodiscard]] backup::Catalogue catalogue() const {
    return backup::DecodeCatalogue(view()->archive()->catalogue()).value();
  }
  [[nodiscard]] uint64_t CommittedUs(Index index) const { return committed_us_.at(index); }
  // Returns whether the keys are those that the puts have left at the revision.
  [[nodiscard]] bool HadKeys(Revision revision, const std::vector<kv::KeyValue>& kvs) const {
    Keys keys;
    for (const kv::KeyValue& one : kvs) keys[one.key] = one.value;
    return keys_.contains(revision) && keys_.at(revision) == keys;
  }

  Term term{1};
  int leader = 0;
  Index base;
  uint64_t commit_ms = 2;  // a record is committed so much later, unless the term has changed

 private:
  void Open(std::unique_ptr<kv::Engine> engine) {
    machine_ = node::StateMachine::Open({}, std::move(engine)).value();
    Keys& keys = keys_[view()->revision()];
    const auto all = view()->Range({.keys = kv::PrefixRange("")});
    for (const auto& one : all->kvs) keys[one.key] = one.value;
  }

  World* const world_;
  std::unique_ptr<node::StateMachine> machine_;
  Index first_;  // the entries follow this one
  std::vector<raft::Entry> entries_;
  std::map<Index, uint64_t> committed_us_;
  std::map<Revision, Keys> keys_;
};

class LogSource final : public ArchiveSource {
 public:
  LogSource(World* world, Log* log, int self, const Clock* clock)
      : commits_(world, {}), log_(log), self_(self), clock_(clock) {}

  SourceStatus Poll() override {
    const auto view = log_->view();
    return {.leads = log_->leader == self_,
            .term = log_->term,
            .applied = view->applied(),
            .state_hash = view->chain_hash(),
            .log_base = log_->base,
            .records = view->archive(),
            .times = {view->applied(), view->revision(), view->clock(), view->time_jumps()}};
  }
  void Read(const Piece& piece, OnceCallback<std::vector<raft::Entry>> done) override {
    std::vector<raft::Entry> entries;
    size_t size_bytes = 0;
    for (Index at = piece.first; at > log_->base && at <= log_->last(); at = at.Next()) {
      size_bytes += raft::CostBytes(log_->At(at));
      if (!entries.empty() && size_bytes > piece.size_bytes_max) break;
      entries.push_back(log_->At(at));
    }
    std::move(done)(std::move(entries));
  }
  std::shared_ptr<const kv::ReadView> View() override { return log_->view(); }
  void Propose(const kv::ArchiveRecord& record) override {
    if (log_->leader != self_) return;
    commits_.PostAfter(log_->commit_ms * kMs, [this, record, term = log_->term] {
      if (log_->term == term) log_->Append(record, TimeMs());
    });
  }
  // The cluster's time does not follow the clock of one member.
  [[nodiscard]] uint64_t TimeMs() const { return 1'700'000'000'000 + clock_->MonotonicMs(); }

 private:
  SimExecutor commits_;
  Log* const log_;
  const int self_;
  const Clock* const clock_;
};

// A member as its archiver sees it. Each member has a clock of its own.
struct MemberContext {
  MemberContext(Site* site, Log* log, int self, const std::string& address)
      : clock(site->world, static_cast<uint64_t>(self) * 5'000 * kMs),
        source(site->world, log, self, &clock),
        store(address.empty() ? nullptr : site->Open(address)) {}

  SimClock clock;
  LogSource source;
  const std::unique_ptr<backup::ObjectStore> store;
  std::string lines;  // the archiver's log
};

inline Archiver::Options UsualOptions() {
  return {.cluster_id = kCluster,
          .address = "/archive",
          .segment_pieces = 16,
          .base_interval_ms = 20'000,
          .retention = {.retention_ms = 40'000},
          .check_every_ms = 2'000,
          .garbage_kept_ms = 5'000};
}

struct Member : MemberContext, node_test::SimArchiver {
  Member(Site* site, Log* log, int self, const Archiver::Options& options = UsualOptions())
      : MemberContext(site, log, self, options.address),
        SimArchiver({.world = site->world,
                     .clock = &clock,
                     .store = store.get(),
                     .source = &source,
                     .open = [site](const std::string& address) { return site->Open(address); }},
                    Seeded(options, site->world),
                    [this](bool, const std::string& line) { lines += line + "\n"; }) {}

  [[nodiscard]] ArchiveCounts counts() const { return archiver.counts(); }

 private:
  static Archiver::Options Seeded(Archiver::Options options, World* world) {
    options.seed = world->prng().Next();
    return options;
  }
};

class ArchiverTest : public testing::Test {
 protected:
  ArchiverTest() {
    Restart(UsualOptions());
    Put();
  }

  // Gives both members new archivers, as a change of the settings does.
  void Restart(const Archiver::Options& options) {
    members_.clear();
    for (int self = 0; self < 2; ++self)
      members_.push_back(std::make_unique<Member>(&site_, &log_, self, options));
  }
  [[nodiscard]] Member& leader() { return *members_[static_cast<size_t>(log_.leader)]; }
  void Put() {
    log_.Put("k" + std::to_string(number_ % 20), "value " + std::to_string(number_),
             members_[0]->source.TimeMs());
    ++number_;
  }
  void PutFor(uint64_t duration_ms) {
    for (uint64_t passed = 0; passed < duration_ms; passed += 20) {
      Put();
      world_.RunFor(20 * kMs);
    }
  }
  void Lead(int self) {
    log_.leader = self;
    log_.term = log_.term.Next();
  }
  [[nodiscard]] Result<backup::Archive> Open(const std::string& address = "/archive") {
    return backup::OpenArchive(site_.Open(address).get(), {.keys = reader_keys_});
  }
  // Checks the archive, which must have no problems, and returns its catalogue.
  backup::Catalogue Verified() {
    const backup::Archive archive = Open().value();
    EXPECT_THAT(backup::VerifyArchive(archive)->problems, IsEmpty());
    EXPECT_EQ(archive.why_outdated, "");
    return archive.catalogue();
  }
  // Returns "all" if a restore brings back the newest state of the log, and otherwise what it does.
  std::string RestoreNewest(const std::string& address = "/archive") {
    const Result<backup::Archive> archive = Open(address);
    simfs::SimulatedFileSystem scratch;
    const auto state =
        archive.ok() ? restore::RestoreAndRead(
                           *archive, {},
                           {.files = &scratch, .clock = &members_[0]->clock, .data_dir = "/state"})
                     : archive.status();
    if (!state.ok()) return state.status().ToString();
    if (!log_.HadKeys(state->point.at.revision, state->kvs)) return "wrong keys";
    return state->point.at.revision == log_.view()->revision() ? "all" : "an older state";
  }
  // Returns the paths of all objects of the cluster.
  std::vector<std::string> Stored() {
    std::vector<std::string> paths;
    const std::vector<std::string> listed = site_.files.List("/archive/5").value();
    for (const std::string& name : listed) {
      const auto inner = site_.files.List("/archive/5/" + name);
      if (!inner.ok()) paths.push_back(name);
      for (const std::string& file : inner.value_or(std::vector<std::string>()))
        paths.push_back(name + "/" + file);
    }
    return paths;
  }
  // Lets all disk operations of this kind fail until ClearFaults.
  void Break(simfs::OperationKind kind, const Status& status, const std::string& in_path = "") {
    site_.files.SetHook([kind, status, in_path](const simfs::Operation& operation) {
      if (operation.kind != kind || operation.path.find(in_path) == std::string::npos)
        return simfs::Fault();
      return simfs::Fault{.kind = simfs::Fault::Kind::kError, .status = status};
    });
  }
  void FailWrites(const std::string& in_path = "") {
    Break(simfs::OperationKind::kWrite, ResourceExhausted("no space"), in_path);
  }
  void ClearFaults() { site_.files.SetHook({}); }

  World world_{7};
  Site site_{&world_};
  Log log_{&world_};
  std::vector<std::unique_ptr<Member>> members_;
  uint64_t number_ = 0;
  backup::Keys reader_keys_;
};

}  // namespace keel::server
