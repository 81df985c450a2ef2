// Simulates the life of an archive with random faults: leaders change and stall, the store lists
// late, uploads arrive late, objects get lost, disks are copied, and restored clusters are restored
// again. KEEL_HISTORY_SEEDS sets the number of runs.
//
// The oracle has two rules. A restore equals the state of the chosen history at the moment that it
// names, or it fails. And if the leader reports nothing after a check, as `keelctl doctor` would
// see it, then the whole promised window can be restored without naming a history.
#include <gmock/gmock.h>
#include <gtest/gtest.h>

#include <cstdlib>
#include <list>
#include <string>

#include "base/numbers.h"
#include "tests/unit/server/backup/archiver/archiver_world.h"

namespace keel::server {
namespace {

using restore::Target;

class HistoryRun {
 public:
  struct Counts {
    int restored = 0;
    int refused = 0;
    int content = 0;
    int generations_max = 0;
  };
  HistoryRun(uint64_t seed, Counts* counts) : world_(seed), counts_(counts) {
    Found(std::make_unique<Log>(&world_), kCluster);
    production_ = &clusters_.back();
  }

  void Run() {
    for (int round = 0; round < 5 && !testing::Test::HasFailure(); ++round) {
      for (int i = 0; i < 8; ++i) {
        InjectFault();
        Work(prng_.Between(100, 3'000));
        if (prng_.OneIn(2)) JudgeAnyRestore();
      }
      Heal();
      JudgeWindow();
      if (prng_.OneIn(2)) LoseAndRestore();
    }
    EXPECT_EQ(site_.faults.changed_object, "");
  }

 private:
  struct Cluster {
    uint64_t id = 0;
    std::unique_ptr<Log> log;
    std::vector<std::unique_ptr<Member>> members;  // none once it has died

    [[nodiscard]] Member& leader() const { return *members[static_cast<size_t>(log->leader)]; }
  };

  void Found(std::unique_ptr<Log> log, uint64_t id) {
    Cluster& cluster = clusters_.emplace_back(Cluster{id, std::move(log), {}});
    Archiver::Options options = UsualOptions();
    options.cluster_id = id;
    options.segment_pieces = prng_.Between(2, 9);
    options.upload_bytes_max = prng_.OneIn(2) ? 1'000 : 100'000;
    options.base_interval_ms = prng_.Between(3'000, 15'000);
    options.retention = {prng_.Between(8'000, 30'000), prng_.Below(2)};
    options.manifest_every_ms = 2'000;
    for (int self = 0; self < 2; ++self)
      cluster.members.push_back(std::make_unique<Member>(&site_, cluster.log.get(), self, options));
  }

  void Work(uint64_t duration_ms) {
    const bool is_quiet = prng_.OneIn(3);
    for (uint64_t passed = 0; passed < duration_ms; passed += 100) {
      for (Cluster& cluster : clusters_) {
        if (cluster.members.empty() || (is_quiet && &cluster == production_)) continue;
        cluster.log->Put("k" + std::to_string(prng_.Below(8)), std::to_string(++number_),
                         cluster.leader().source.TimeMs());
      }
      world_.RunFor(100 * kMs);
    }
  }

  void InjectFault() {
    Log& log = *production_->log;
    switch (prng_.Below(12)) {
      case 0:
        production_->leader().ship.SetStalled(true);
        [[fallthrough]];
      case 1:
      case 2:
        log.leader = 1 - log.leader;
        log.term = log.term.Next();
        production_->leader().ship.SetStalled(false);
        return;
      case 3:
        site_.faults.listing_lag_ms = prng_.Below(4'000);
        return;
      case 4:
        site_.faults.delay_of_upload = [this](const auto&) {
          return prng_.OneIn(4) ? prng_.Between(1, 8'000) : 0;
        };
        return;
      case 5:
        log.commit_ms = prng_.OneIn(2) ? prng_.Between(200, 2'000) : 2;
        return;
      case 6:
        return production_->leader().base.SetStalled(prng_.OneIn(2));
      case 7:
        if (prng_.OneIn(3)) log.base = log.last();
        return;
      case 8:
        if (prng_.OneIn(3)) LoseObject();
        return;
      case 9:
        if (prng_.OneIn(3) && !log.last().IsNone())
          Found(std::make_unique<Log>(&world_, log.view(), &log), production_->id);
        return;
      default:
        site_.faults.delay_of_upload = nullptr;
    }
  }

  void LoseObject() {
    std::string path = "/archive/" + HexNumber(production_->id);
    for (auto names = site_.files.List(path); names.ok(); names = site_.files.List(path)) {
      if (names->empty()) return;
      path += "/" + (*names)[prng_.Below(names->size())];
    }
    if (path.find("/.") == std::string::npos) (void)site_.files.Remove(path);
  }

  // The operator stops the copies, and often drops their forks.
  void Heal() {
    site_.faults.listing_lag_ms = 0;
    site_.faults.delay_of_upload = nullptr;
    production_->log->commit_ms = 2;
    for (Cluster& cluster : clusters_) {
      if (&cluster != production_) cluster.members.clear();
      for (const auto& member : cluster.members) {
        member->ship.SetStalled(false);
        member->base.SetStalled(false);
      }
    }
    world_.RunFor(15'000 * kMs);
    for (int i = prng_.OneIn(4) ? 0 : 10; i > 0; --i) {
      const std::vector<backup::Head> listed = backup::ListHeads(place_.get(), {}).value();
      for (const backup::Head& head : listed) {
        if (head.catalogue().cluster_id != production_->id ||
            OwnerOf(head.catalogue()) == production_)
          continue;
        EXPECT_TRUE(backup::DropFork(head).ok());
        break;
      }
    }
    world_.RunFor(10'000 * kMs);
    const ArchiveCounts counts = production_->leader().counts();
    EXPECT_FALSE(counts.leader.has_alarm) << production_->leader().lines;
  }

  // A copy's catalogue names the timelines of the original too, so the oldest cluster is the owner.
  [[nodiscard]] const Cluster* OwnerOf(const backup::Catalogue& head) const {
    for (const Cluster& cluster : clusters_) {
      if (Includes(cluster.log->catalogue().timelines, head.timelines.back())) return &cluster;
    }
    return nullptr;
  }

  // Returns the revision, or none after a failure.
  Revision Judge(const backup::Archive& archive, const Target& target, Status* failure) {
    simfs::SimulatedFileSystem scratch;
    const auto state = restore::RestoreAndRead(
        archive, target, {.files = &scratch, .clock = &clock_, .data_dir = "/state"});
    *failure = state.status();
    ++(state.ok() ? counts_->restored : counts_->refused);
    if (!state.ok()) return {};
    const Revision revision = state->point.at.revision;
    const Cluster* const owner = OwnerOf(archive.catalogue());
    EXPECT_TRUE(owner != nullptr && owner->log->HadKeys(revision, state->kvs))
        << "the restore of revision " << revision.value() << " has other keys";
    EXPECT_TRUE(target.kind != Target::Kind::kRevision || target.revision == revision);
    return revision;
  }

  void JudgeAnyRestore() {
    const auto heads = backup::ListHeads(place_.get(), {});
    if (!heads.ok() || heads->empty()) return;
    const auto archive = backup::OpenHead((*heads)[prng_.Below(heads->size())], {});
    ASSERT_TRUE(archive.ok()) << archive.status();
    const backup::Catalogue& catalogue = archive->catalogue();
    Target target;
    if (!catalogue.bases.empty() && prng_.OneIn(2)) {
      target = {.kind = Target::Kind::kRevision,
                .revision = catalogue.bases[prng_.Below(catalogue.bases.size())].at.revision +
                            prng_.Below(40)};
    }
    Status failure;
    (void)Judge(*archive, target, &failure);
    EXPECT_THAT(failure.code(),
                testing::AnyOf(Code::kOk, Code::kOutOfRange, Code::kDataLoss, Code::kNotFound));
  }

  void JudgeWindow() {
    const ArchiveCounts::Leader counts = production_->leader().counts().leader;
    const backup::Catalogue catalogue = production_->log->catalogue();
    if (counts.is_forked || counts.has_rivals || catalogue.CountLost() > 0 ||
        !catalogue.Gaps().empty()) {
      return;
    }
    ++counts_->content;
    const auto archive = backup::OpenArchive(place_.get(), {});
    ASSERT_TRUE(archive.ok()) << archive.status();
    ASSERT_EQ(OwnerOf(archive->catalogue()), production_);
    EXPECT_THAT(backup::VerifyArchive(*archive)->problems, IsEmpty());
    const Revision first = catalogue.RecentBases().front().at.revision;
    const Revision last = production_->log->view()->revision();
    Status failure;
    EXPECT_EQ(Judge(*archive, {}, &failure), last) << failure;
    for (const Revision revision : {first, first + prng_.Below(last - first + 1)}) {
      (void)Judge(*archive, {.kind = Target::Kind::kRevision, .revision = revision}, &failure);
      EXPECT_TRUE(failure.ok()) << failure;
    }
  }

  // Restores any history that the archive has, so also one from before the last restores.
  void LoseAndRestore() {
    const std::vector<backup::Head> heads = backup::ListHeads(place_.get(), {}).value();
    const backup::Archive archive = backup::OpenHead(heads[prng_.Below(heads.size())], {}).value();
    const auto plan = restore::PlanRestore(archive, {}, clock_);
    simfs::SimulatedFileSystem disk;
    const restore::RestoreOptions options{.files = &disk,
                                          .clock = &clock_,
                                          .name = "a",
                                          .data_dir = "/data",
                                          .initial_cluster = "a=http://h:1",
                                          .bump_revision = 10'000,
                                          .heads = heads};
    restore::RestoredPoint point;
    const auto restored =
        plan.ok() ? CreateMember(options, restore::BuilderOfArchive(*plan, &point)) : plan.status();
    if (!restored.ok()) return;
    EXPECT_GT(restored->revision, production_->log->view()->revision()) << "revisions repeat";
    production_->members.clear();
    const auto engine = restore::OpenState(options, "/data/kv").value();
    const auto store = kv::Store::Open({.engine = engine.get()}).value();
    Found(std::make_unique<Log>(&world_, store->view(), nullptr), restored->cluster_id);
    production_ = &clusters_.back();
    counts_->generations_max = std::max(counts_->generations_max, ++generations_);
    Work(3'000);
    EXPECT_FALSE(production_->leader().counts().leader.has_rivals);
  }

  World world_;
  Counts* const counts_;
  Prng prng_ = world_.prng().Fork();
  const SimClock clock_{&world_, 0};
  Site site_{&world_};
  const std::unique_ptr<backup::ObjectStore> place_ = site_.Open("/archive");
  std::list<Cluster> clusters_;
  Cluster* production_ = nullptr;
  uint64_t number_ = 0;
  int generations_ = 0;
};

TEST(ArchiveHistories, ARestoreIsRightOrFailsAndAContentLeaderCanRestoreItsWindow) {
  const char* const wanted = std::getenv("KEEL_HISTORY_SEEDS");  // NOLINT(concurrency-mt-unsafe)
  const uint64_t seeds = wanted == nullptr ? 12 : std::strtoull(wanted, nullptr, 10);
  HistoryRun::Counts counts;
  for (uint64_t seed = 1; seed <= seeds && !HasFailure(); ++seed) {
    SCOPED_TRACE("seed " + std::to_string(seed));
    HistoryRun(seed, &counts).Run();
  }
  RecordProperty("restored", counts.restored);
  EXPECT_GT(counts.restored, 100);
  EXPECT_GT(counts.refused, 5);
  EXPECT_GT(counts.content, 15);
  EXPECT_GE(counts.generations_max, 3);
}

}  // namespace
}  // namespace keel::server
