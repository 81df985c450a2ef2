#include "kv/engine/sstable_files.h"

#include <gtest/gtest.h>

#include <string>
#include <utility>
#include <vector>

#include "base/coding.h"
#include "tests/support/simfs/simulated_file_system.h"

namespace keel::kv {
namespace {

// These encode the fields of LevelDB's MANIFEST. All numbers are below 128, and so take one byte.
std::string RemovedSSTable(char level, char number) { return {6, level, number}; }
std::string AddedSSTable(char level, char number, const std::pair<std::string, std::string>& keys) {
  std::string field = {7, level, number, /*size=*/100};
  for (const std::string& key : {keys.first, keys.second})
    AppendLengthPrefixed(&field, key + std::string(8, '\1'));
  return field;
}

TEST(SSTableFiles, AnOverlapNamesTheSSTablesThatLevelDbHasMovedWithoutARewrite) {
  simfs::SimulatedFileSystem disk;
  ASSERT_TRUE(disk.CreateDirectory("/kv").ok());
  SSTableFiles sstables({.files = &disk, .directory = "/kv"});
  sstables.BeginManifest("/kv/MANIFEST-1", nullptr);
  const std::string first = AddedSSTable(1, 5, {"a", "c"}) + AddedSSTable(1, 6, {"d", "f"}) +
                            AddedSSTable(3, 7, {"x", "z"});
  const std::string move = RemovedSSTable(1, 6) + AddedSSTable(2, 6, {"d", "f"});
  const std::string rewrite = RemovedSSTable(1, 5) + AddedSSTable(2, 8, {"a", "c"});
  ASSERT_EQ(sstables.AddEdits({first, move, rewrite}), Status::Ok());
  const SSTableFiles::Overlap overlap = sstables.FindOverlap("b", "f");
  EXPECT_EQ(overlap.deepest_level, 2u);
  EXPECT_EQ(overlap.first_keys, std::vector<std::string>{"d"});
  EXPECT_EQ(overlap.moved, (decltype(overlap.moved){{"d", "f"}}));
  EXPECT_EQ(sstables.FindOverlap("d1", "e").moved, (decltype(overlap.moved){{"d1", "e"}}));
  EXPECT_EQ(sstables.FindOverlap("e", "").moved, (decltype(overlap.moved){{"e", "f"}}));
  EXPECT_EQ(sstables.FindOverlap("b", "d").first_keys, overlap.first_keys);
  EXPECT_EQ(sstables.FindOverlap("g", "").deepest_level, 3u);
  EXPECT_TRUE(sstables.FindOverlap("g", "").moved.empty());
}

}  // namespace
}  // namespace keel::kv
