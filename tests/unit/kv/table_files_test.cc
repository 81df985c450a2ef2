#include "kv/engine/table_files.h"

#include <gtest/gtest.h>

#include <string>
#include <utility>
#include <vector>

#include "base/coding.h"
#include "tests/support/simfs/simulated_file_system.h"

namespace keel::kv {
namespace {

// These encode the fields of LevelDB's MANIFEST. All numbers are below 128, and so take one byte.
std::string RemovedTable(char level, char number) { return {6, level, number}; }
std::string AddedTable(char level, char number, const std::pair<std::string, std::string>& keys) {
  std::string field = {7, level, number, /*size=*/100};
  for (const std::string& key : {keys.first, keys.second})
    AppendLengthPrefixed(&field, key + std::string(8, '\1'));
  return field;
}

TEST(TableFiles, AnOverlapNamesTheTablesThatLevelDbHasMovedWithoutARewrite) {
  simfs::SimulatedFileSystem disk;
  ASSERT_TRUE(disk.CreateDirectory("/kv").ok());
  TableFiles tables({.files = &disk, .directory = "/kv"});
  tables.BeginManifest("/kv/MANIFEST-1", nullptr);
  const std::string first =
      AddedTable(1, 5, {"a", "c"}) + AddedTable(1, 6, {"d", "f"}) + AddedTable(3, 7, {"x", "z"});
  const std::string move = RemovedTable(1, 6) + AddedTable(2, 6, {"d", "f"});
  const std::string rewrite = RemovedTable(1, 5) + AddedTable(2, 8, {"a", "c"});
  ASSERT_EQ(tables.AddEdits({first, move, rewrite}), Status::Ok());
  const TableFiles::Overlap overlap = tables.FindOverlap("b", "f");
  EXPECT_EQ(overlap.deepest_level, 2u);
  EXPECT_EQ(overlap.first_keys, std::vector<std::string>{"d"});
  EXPECT_EQ(overlap.moved, (decltype(overlap.moved){{"d", "f"}}));
  EXPECT_EQ(tables.FindOverlap("d1", "e").moved, (decltype(overlap.moved){{"d1", "e"}}));
  EXPECT_EQ(tables.FindOverlap("e", "").moved, (decltype(overlap.moved){{"e", "f"}}));
  EXPECT_EQ(tables.FindOverlap("b", "d").first_keys, overlap.first_keys);
  EXPECT_EQ(tables.FindOverlap("g", "").deepest_level, 3u);
  EXPECT_TRUE(tables.FindOverlap("g", "").moved.empty());
}

}  // namespace
}  // namespace keel::kv
