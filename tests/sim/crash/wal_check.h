// Checks the log and the vote file that a crash has left: opens both, compares them with the
// allowed contents, continues to work with them, crashes them again and flips single bits. One
// thread.
#pragma once

#include <cstdint>
#include <string>
#include <vector>

#include "tests/support/simfs/image.h"
#include "tests/unit/wal/log_contents.h"
#include "wal/options.h"
#include "wal/recovery.h"
#include "wal/vote_file.h"

namespace keel::crash {

// Options that the workload and its check share.
[[nodiscard]] wal::LogOptions WalOptions();
[[nodiscard]] wal::VoteFile::Options VoteOptions();

struct WalExpectation {
  const std::vector<wal::LogContents>* logs = nullptr;  // the log must be equal to one of these
  // the vote must be equal to one of these; the first is the acknowledged one
  const std::vector<wal::VoteRecord>* votes = nullptr;
  bool has_votes = false;  // true if the vote file must exist
};

// Returns whether a recovery has either found all written entries or reported damage.
[[nodiscard]] bool IsKeptOrReported(wal::LogContents found, const wal::LogContents& written,
                                    const wal::RecoveryReport& report);

// Returns what is wrong, or "".
[[nodiscard]] std::string CheckWalImage(const simfs::Image& image,
                                        const WalExpectation& expectation, uint64_t seed);

}  // namespace keel::crash
