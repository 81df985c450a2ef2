// Simulates members that have archivers, with a shared log and a shared archive disk, for tests of
// server/archive. A test owns everything. One thread.
#pragma once

#include <gmock/gmock.h>
#include <gtest/gtest.h>

#include <map>
#include <memory>
#include <string>

#include "backup/archive/verify.h"
#include "backup/store/directory_store.h"
#include "server/node/messages/envelope.h"
#include "tests/support/kv/store_world.h"
#include "tests/support/simfs/simulated_file_system.h"
#include "tests/unit/server/archive/sim_archiver.h"

namespace keel::server {

using node_test::SimClock;
using node_test::SimExecutor;
using node_test::World;
using testing::IsEmpty;

inline constexpr uint64_t kCluster = 5;
inline constexpr uint64_t kMs = 1'000;

// A log that all members share. Entries are committed and applied at once.
class Log {
 public:
  explicit Log(World* world) : world_(world) {}

  void Append(kv::Operation operation, uint64_t stamped_ms) {
    const std::string command = kv::EncodeCommand({.operation = std::move(operation)});
    state_.term = term;
    state_.now_ms = stamped_ms;
    state_.ApplyBytes(command);
    entries_.push_back({.term = term,
                        .index = Index(entries_.size() + 1),
                        .payload = node::EncodeEnvelopes(
                                       std::vector<node::Envelope>{{.id = {.proposer = NodeId(1)},
                                                                    .stamped_ms = stamped_ms,
                                                                    .monotonic_ms = stamped_ms,
                                                                    .command = command}})
                                       .front()});
    committed_us_[entries_.back().index] = world_->now_us();
  }
  [[nodiscard]] Index last() const { return Index(entries_.size()); }
  [[nodiscard]] const raft::Entry& At(Index index) const { return entries_[index.value() - 1]; }
  [[nodiscard]] kv::StoreWorld& state() { return state_; }
  [[nodiscard]] backup::BasePosition position() {
    const kv::StoreState& state = state_.store().state();
    return {state.applied, state.applied_term, state.revision, state.clock.time_ms};
  }
  [[nodiscard]] uint64_t CommittedUs(Index index) const { return committed_us_.at(index); }

  Term term{1};
  int leader = 0;
  Index base;
  Index marked;
  bool is_idle = true;
  uint64_t leader_ahead_ms = 0;  // how far the leader's wall clock is ahead of the log's time

 private:
  World* const world_;
  kv::StoreWorld state_;
  std::vector<raft::Entry> entries_;
  std::map<Index, uint64_t> committed_us_;
};

class LogSource final : public ArchiveSource {
 public:
  LogSource(Log* log, int self, const Clock* clock) : log_(log), self_(self), clock_(clock) {}

  SourceStatus Poll() override {
    return {.leads = log_->leader == self_,
            .term = log_->term,
            .applied = log_->last(),
            .applied_term = log_->position().term,
            .revision = log_->position().revision,
            .log_base = log_->base,
            .marked = log_->marked,
            .owner = log_->state().store().state().archive_owner,
            .is_idle = log_->is_idle,
            .time_ms = TimeMs()};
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
  void ReadState(OnceCallback<State> done) override {
    std::move(done)({.view = log_->state().store().view(), .place = log_->position()});
  }
  void Mark(const kv::ArchiveMarkOp& mark) override {
    if (log_->leader != self_) return;
    log_->Append(mark, TimeMs());
    log_->marked = std::max(log_->marked, mark.through);
  }

 private:
  [[nodiscard]] uint64_t TimeMs() const { return clock_->WallMs() - log_->leader_ahead_ms; }

  Log* const log_;
  const int self_;
  const Clock* const clock_;
};

// A member as its archiver sees it. Each member has a clock of its own.
struct MemberContext {
  MemberContext(World* world, Log* log, FileSystem* files, int self)
      : clock(world, static_cast<uint64_t>(self) * 5'000 * kMs),
        source(log, self, &clock),
        store({.files = files, .directory = "/archive"}) {}

  SimClock clock;
  LogSource source;
  backup::DirectoryStore store;
  std::string lines;  // the archiver's log
};

struct Member : MemberContext, node_test::SimArchiver {
  static Archiver::Options UsualOptions(int self) {
    return {.cluster_id = kCluster,
            .member = NodeId(static_cast<uint64_t>(self) + 1),
            .new_owner = static_cast<uint64_t>(self) + 1,
            .base_interval_ms = 20'000,
            .retention_ms = 40'000,
            .merged_kept_ms = 5'000};
  }
  Member(World* world, Log* log, FileSystem* files, int self)
      : Member(world, log, files, self, UsualOptions(self)) {}
  Member(World* world, Log* log, FileSystem* files, int self, const Archiver::Options& options)
      : MemberContext(world, log, files, self),
        SimArchiver({.world = world, .clock = &clock, .store = &store, .source = &source}, options,
                    [this](bool, const std::string& line) { lines += line + "\n"; }) {}
};

class ArchiverTest : public testing::Test {
 protected:
  ArchiverTest() {
    for (int self = 0; self < 2; ++self) {
      members_.push_back(std::make_unique<Member>(&world_, &log_, &files_, self));
    }
    Put();  // the archive needs at least one write
  }

  [[nodiscard]] Member& leader() { return *members_[static_cast<size_t>(log_.leader)]; }
  void Put() {
    log_.Append(kv::PutOp{.key = "k" + std::to_string(number_ % 20),
                          .value = "value " + std::to_string(number_)},
                leader().clock.WallMs());
    ++number_;
  }
  void PutFor(uint64_t duration_ms) {
    for (uint64_t passed = 0; passed < duration_ms; passed += 10) {
      Put();
      world_.RunFor(10 * kMs);
    }
  }
  void Lead(int self) {
    log_.leader = self;
    log_.term = log_.term.Next();
  }
  [[nodiscard]] backup::Catalogue Listed() {
    return backup::ListCatalogue(&members_[0]->store).value();
  }
  // Checks the archive, and returns the report, which must contain no problems.
  backup::ArchiveReport Verified() {
    const auto report = backup::VerifyArchive({.store = &members_[0]->store});
    KEEL_CHECK(report.ok()) << report.status();
    EXPECT_THAT(report->problems, IsEmpty());
    return *report;
  }
  // Lets all disk operations of this kind fail until ClearFaults.
  void Break(simfs::OperationKind kind, const Status& status) {
    files_.SetHook([kind, status](const simfs::Operation& operation) {
      if (operation.kind != kind) return simfs::Fault();
      return simfs::Fault{.kind = simfs::Fault::Kind::kError, .status = status};
    });
  }
  void FailWrites() { Break(simfs::OperationKind::kWrite, ResourceExhausted("no space")); }
  void FailSyncsOfNames() { Break(simfs::OperationKind::kSyncDirectory, Unavailable("gone")); }
  void ClearFaults() { files_.SetHook({}); }

  World world_{7};
  Log log_{&world_};
  simfs::SimulatedFileSystem files_;
  std::vector<std::unique_ptr<Member>> members_;
  uint64_t number_ = 0;
};

}  // namespace keel::server
