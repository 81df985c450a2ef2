// Tests LevelOptions::before_write, with which a rehearsal keeps its store within the memory.
#include <gtest/gtest.h>

#include <string>
#include <thread>

#include "kv/engine/level_engine.h"
#include "tests/support/simfs/simulated_file_system.h"

namespace keel::kv {
namespace {

TEST(LevelRefusal, EndsACompactionThatNoWriteAccompanies) {
  simfs::SimulatedFileSystem disk;
  const auto refuse_background = [writer = std::this_thread::get_id()] {
    return std::this_thread::get_id() == writer ? Status() : ResourceExhausted("no memory");
  };
  const auto engine =
      LevelEngine::Open({.files = &disk, .directory = "/kv", .before_write = refuse_background})
          .value();
  WriteBatch batch;
  batch.Put("key", "value");
  ASSERT_TRUE(engine->Write(batch, Index(1)).ok());
  std::string from;
  EXPECT_EQ(engine->Defragment(&from).message(), "no memory");
  EXPECT_TRUE(engine->sstables()->FindFrom(0).has_value()) << "a flush is never refused";
  EXPECT_EQ(engine->Write(batch, Index(2)).message(), "no memory");
}

}  // namespace
}  // namespace keel::kv
