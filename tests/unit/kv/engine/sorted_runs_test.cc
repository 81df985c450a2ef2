#include "kv/engine/sorted_runs.h"

#include <gtest/gtest.h>

#include <map>
#include <string>
#include <utility>
#include <vector>

#include "base/prng.h"

namespace keel::kv {
namespace {

// Each batch has some series of keys, which may overlap those of earlier batches or lie between
// them.
TEST(SortedRuns, KeepsTheNewestRecordOfEachKeyInSeriesOfAnyLength) {
  using Records = std::vector<std::pair<std::string, std::string>>;
  Prng prng(1);
  for (int round = 0; round < 30; ++round) {
    SortedRuns runs;
    std::map<std::string, std::string> model;
    for (int number = 0; number < 20; ++number) {
      WriteBatch batch;
      for (uint64_t series = prng.Between(1, 4); series > 0; --series) {
        const uint64_t first = prng.Between(1'000, 3'000);
        const uint64_t step = prng.Between(1, 3);
        for (uint64_t i = prng.Between(1, 100); i > 0; --i) {
          const std::string key = std::to_string(first + i * step);
          batch.Put(key, model[key] = std::to_string(number));
        }
      }
      runs = runs.With(batch);
    }
    Records found;
    WriteBatch batch;
    runs.AddTo(&batch);
    batch.ForEach([&](auto key, auto value) { found.emplace_back(key, value); },
                  [](auto key) { ADD_FAILURE() << key; });
    ASSERT_EQ(found, Records(model.rbegin(), model.rend()));
  }
}

}  // namespace
}  // namespace keel::kv
