// Fuzzes the vote file: it must be refused, or open, save a vote and still contain this vote after
// a crash.
//
// If the first byte is odd, the slots get correct checksums, because otherwise almost every input
// would be refused.
#include <algorithm>
#include <cstddef>
#include <cstdint>
#include <string>
#include <string_view>

#include "base/check.h"
#include "base/checksum.h"
#include "base/coding.h"
#include "base/magic.h"
#include "tests/support/simfs/simulated_file_system.h"
#include "wal/vote_file.h"

namespace keel::wal {
namespace {

using simfs::Image;
using simfs::SimulatedFileSystem;

void PutRight(std::string* bytes, uint64_t offset) {
  if (bytes->size() < offset + kVoteSlotBytes) return;
  char* slot = bytes->data() + offset;
  magic::kVote.copy(slot, 8);
  EncodeFixed64(slot + kVoteSlotBytes - 8, Checksum({slot, kVoteSlotBytes - 8}));
}

// The input contains the slots directly after each other, so that a short input fills them all.
std::string FileOf(std::string_view input) {
  const bool puts_right = !input.empty() && input[0] % 2 == 1;
  if (!input.empty()) input.remove_prefix(1);
  std::string bytes;
  for (uint64_t offset : kVoteSlotOffsets) {
    if (input.empty()) break;
    const std::string_view slot = input.substr(0, kVoteSlotBytes);
    bytes.resize(offset);
    bytes.append(slot);
    input.remove_prefix(slot.size());
  }
  if (puts_right) {
    for (uint64_t offset : kVoteSlotOffsets) PutRight(&bytes, offset);
  }
  return bytes;
}

// A count of saves that is about to wrap around needs a forged file: at a million saves a second, a
// member would reach it after 500,000 years.
bool HasNoSavesLeft(std::string_view file) {
  constexpr uint64_t kSavesNeeded = 4;  // three by Open and one by Save
  return std::ranges::any_of(kVoteSlotOffsets, [file](uint64_t offset) {
    const auto slot = DecodeVoteSlot(file.substr(std::min(offset, file.size())));
    return slot && slot->save_count > UINT64_MAX - kSavesNeeded;
  });
}

void Run(std::string_view input) {
  const std::string file = FileOf(input);
  Image image;
  image.directories.insert("/node");
  image.Replace("/node/vote", file);
  SimulatedFileSystem files(image);
  const VoteFile::Options options = {.path = "/node/vote", .member = NodeId(7)};
  VoteRecord saved;
  {
    const auto votes = VoteFile::Open(&files, options);
    if (!votes.ok()) {
      KEEL_CHECK(votes.status().message().find("/node/vote") != std::string_view::npos);
      return;
    }
    const Term next = (*votes)->record().term.Next();
    if (next.IsNone()) return;  // the term has no successor
    KEEL_CHECK((*votes)->Save({.term = next, .vote = NodeId(3)}).ok());
    saved = (*votes)->record();
  }
  files.Crash({.mode = simfs::LossMode::kEverything});
  const auto votes = VoteFile::Open(&files, options);
  KEEL_CHECK(votes.ok()) << votes.status();
  if (HasNoSavesLeft(file)) return;
  ++saved.boot;
  KEEL_CHECK((*votes)->record() == saved);
}

}  // namespace
}  // namespace keel::wal

extern "C" int LLVMFuzzerTestOneInput(const uint8_t* data, size_t size) {
  keel::wal::Run({reinterpret_cast<const char*>(data), size});
  return 0;
}
