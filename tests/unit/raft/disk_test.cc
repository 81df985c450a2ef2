#include "tests/support/raft/disk.h"

#include <gtest/gtest.h>

#include "tests/support/raft/builders.h"

namespace keel::raft {
namespace {

Persist Writes(uint64_t id, std::vector<Entry> entries) {
  return {.id = PersistId(id), .entries = std::move(entries)};
}

Disk DiskWith(uint64_t entries) {
  Disk disk;
  for (uint64_t i = 1; i <= entries; ++i) {
    disk.Queue(Writes(i, {MakeEntry(i, 1)}));
    (void)disk.CompleteNext();
  }
  return disk;
}

TEST(TestDisk, EntryIsDurableOnlyAfterItsWriteCompletes) {
  Disk disk;
  disk.Queue(Writes(1, {MakeEntry(1, 1)}));
  EXPECT_EQ(disk.last(), 0_index);
  EXPECT_EQ(disk.CompleteNext().id, PersistId(1));
  EXPECT_EQ(disk.last(), 1_index);
}

TEST(TestDisk, EntryReplacesTheLogFromItsIndexOn) {
  Disk disk = DiskWith(5);
  disk.Queue(Writes(6, {MakeEntry(3, 2)}));
  (void)disk.CompleteNext();
  EXPECT_EQ(disk.last(), 3_index);
  EXPECT_EQ(disk.At(3_index).term, 2_term);
}

TEST(TestDisk, CrashLosesAllWaitingWritesUnlessItIsRandom) {
  Disk disk = DiskWith(1);
  disk.Queue(Writes(2, {MakeEntry(2, 1)}));
  disk.Crash(nullptr, [](const Persist&) { FAIL() << "no write may become durable"; });
  EXPECT_FALSE(disk.HasWaiting());
  EXPECT_EQ(disk.last(), 1_index);
}

TEST(TestDisk, RandomCrashKeepsAPrefixOfWaitingWrites) {
  bool lost_all = false;
  bool kept_all = false;
  bool kept_a_part = false;
  for (uint64_t seed = 1; seed <= 200; ++seed) {
    Disk disk;
    Index reported;
    Persist first = Writes(1, {MakeEntry(1, 1), MakeEntry(2, 1)});
    first.vote = Vote{1_term, 1_node};
    disk.Queue(first);
    disk.Queue(Writes(2, {MakeEntry(3, 1), MakeEntry(4, 1)}));
    Prng prng(seed);
    disk.Crash(&prng, [&](const Persist& done) {
      if (!done.entries.empty()) reported = done.entries.back().index;
    });
    EXPECT_FALSE(disk.HasWaiting());
    EXPECT_EQ(disk.last(), reported) << "the callback must report exactly the durable entries";
    // An entry can be durable only if the vote that was written before it is durable.
    const Term voted_in = disk.last() > 0_index ? 1_term : disk.vote().term;
    EXPECT_EQ(disk.vote().term, voted_in);
    lost_all |= disk.last() == 0_index && disk.vote().term == Term();
    kept_all |= disk.last() == 4_index;
    kept_a_part |= disk.last() == 1_index || disk.last() == 3_index;
  }
  EXPECT_TRUE(lost_all);
  EXPECT_TRUE(kept_all);
  EXPECT_TRUE(kept_a_part);
}

TEST(TestDisk, SnapshotReplacesTheLogUnlessKeepsLogIsSet) {
  const SnapshotMeta meta{At(3, 1), Shared(Voters({1}))};
  for (const bool keeps : {false, true}) {
    Disk disk = DiskWith(5);
    Persist install{.id = PersistId(6)};
    install.snapshot = meta;
    install.keeps_log = keeps;
    disk.Queue(install);
    (void)disk.CompleteNext();
    EXPECT_EQ(disk.base().last, At(3, 1));
    EXPECT_EQ(disk.last(), keeps ? 5_index : 3_index);
  }
}

TEST(TestDisk, DamageCutsTheLogAndMarksIt) {
  Disk disk = DiskWith(5);
  disk.LoseEntriesFrom(3_index, /*is_marked=*/true);
  EXPECT_EQ(disk.last(), 2_index);
  EXPECT_TRUE(disk.is_damaged());
  EXPECT_FALSE(disk.HasLied());
  disk.SetDamaged(false);
  EXPECT_FALSE(disk.is_damaged());
}

TEST(TestDisk, LyingDiskHasNoMarkOfDamage) {
  Disk disk = DiskWith(5);
  disk.LoseEntriesFrom(3_index, /*is_marked=*/false);
  EXPECT_FALSE(disk.is_damaged());
  EXPECT_TRUE(disk.HasLied());
}

TEST(TestDisk, WipedDiskIsEmpty) {
  Disk disk = DiskWith(5);
  disk.SetBoot(BootId(7));
  disk.Wipe();
  EXPECT_EQ(disk.boot(), BootId());
  EXPECT_EQ(disk.last(), 0_index);
  EXPECT_EQ(disk.vote(), Vote());
  EXPECT_TRUE(disk.is_wiped());
}

}  // namespace
}  // namespace keel::raft
