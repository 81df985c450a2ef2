#include "raft/initial_state.h"

#include <gtest/gtest.h>

#include <string>

#include "tests/support/raft/builders.h"

namespace keel::raft {
namespace {

TEST(InitialState, JoiningMemberStartsEmpty) {
  const InitialState past;
  EXPECT_EQ(past.log().last(), Position());
  EXPECT_TRUE(past.configs().current().IsEmpty());
  EXPECT_EQ(past.applied, Index());
  EXPECT_FALSE(past.damaged);
}

TEST(InitialState, StartsAfterTheSnapshotWithItsConfig) {
  const InitialState past({.last = At(40, 3), .config = Shared(Voters({1, 2, 3}))});
  EXPECT_EQ(past.log().base(), At(40, 3));
  EXPECT_EQ(past.applied, Index(40));
  EXPECT_EQ(past.configs().current(), Voters({1, 2, 3}));
  EXPECT_EQ(past.configs().current_index(), Index(40));
}

TEST(InitialState, UncommittedConfigInTheLogIsInForce) {
  InitialState past({.last = {}, .config = Shared(Voters({1}))});
  past.Add(MakeEntry(1, 1));
  past.Add(MakeConfigEntry(2, 1, Voters({1, 2})));
  past.Add(MakeEntry(3, 2));
  EXPECT_EQ(past.configs().current(), Voters({1, 2}));
  EXPECT_EQ(past.configs().current_index(), Index(2));
  EXPECT_EQ(past.log().last(), At(3, 2));
}

TEST(InitialState, LongLogStaysWithinTheCacheLimit) {
  InitialState past({.last = {}, .config = Shared(Voters({1}))});
  for (uint64_t index = 1; index <= 1'000; ++index) {
    past.Add(MakeEntry(index, 1, std::string(100, 'x')), 10'000);
    EXPECT_LE(past.log().cached_bytes(), 10'000u);
  }
  EXPECT_EQ(past.log().last(), At(1'000, 1));
  EXPECT_TRUE(past.log().IsCached(Index(1'000)));
  EXPECT_FALSE(past.log().IsCached(Index(1)));
}

TEST(InitialState, UncachedEntriesHaveTheirTerms) {
  InitialState past({.last = {}, .config = Shared(Voters({1}))});
  past.Add(MakeEntry(1, 1));
  past.AddUncached(At(10, 1));
  past.AddUncached(At(20, 3));
  past.Add(MakeEntry(21, 3));
  EXPECT_EQ(past.log().TermAt(Index(10)), 1_term);
  EXPECT_EQ(past.log().TermAt(Index(11)), 3_term);
  EXPECT_EQ(past.log().cached_from(), Index(21));
  EXPECT_EQ(past.log().At(Index(21)).index, Index(21));
}

TEST(RestoredDeathTest, RefusesAnInvalidConfigEntry) {
  InitialState past;
  Entry entry = MakeEntry(1, 1, "nonsense");
  entry.kind = EntryKind::kConfig;
  EXPECT_DEATH(past.Add(entry), "malformed");
}

}  // namespace
}  // namespace keel::raft
