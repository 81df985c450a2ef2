#include "tests/sim/raft/kv_state.h"

#include <gtest/gtest.h>

namespace keel::sim {
namespace {

TEST(SavedState, OlderCopyDoesNotReplaceANewerOne) {
  const auto image_at = [](uint64_t index) {
    return std::make_shared<const KvImage>(
        KvImage{{.last = {Index(index), Term(1)}, .config = nullptr}, KvState()});
  };
  SavedState saved;
  saved.Save(image_at(4));
  saved.Save(image_at(2));
  EXPECT_EQ(saved.image()->meta.last.index, Index(4));
  saved.Replace(image_at(3));
  EXPECT_EQ(saved.image()->meta.last.index, Index(3)) << "a received snapshot always wins";
  saved.Lose();
  EXPECT_EQ(saved.image()->meta.last.index, Index());
}

}  // namespace
}  // namespace keel::sim
