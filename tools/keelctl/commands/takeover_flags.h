// The flags of all commands with which a new cluster or member takes over the data of a cluster:
// how many numbers its tables skip, and whether it may do without encryption at rest.
#pragma once

#include <cstdint>
#include <string>

#include "server/backup/restore/restore.h"
#include "tools/keelctl/cli/command.h"

namespace keel::ctl {

static_assert(restore::kSkippedIdsDefault == 1'000'000);
inline constexpr Flag kSkipIdsFlag = {"skip-ids", 0, FlagKind::kInteger, "1000000",
                                      "advance each table's auto-increment id by this much, "
                                      "because lost writes may have used those ids"};
inline constexpr Flag kDropEncryptionFlag = {
    "drop-encryption", 0, FlagKind::kSwitch, "false",
    "store the data in plain text, although the cluster has encryption at rest"};

// For a restore, also set RestoreOptions::widens_skip unless the flag is set.
[[nodiscard]] inline Result<uint64_t> SkippedIdsOf(const CommandContext& context) {
  const int64_t count = context.flags().Integer("skip-ids");
  if (count < 0) return InvalidArgument("--skip-ids must not be negative");
  return static_cast<uint64_t>(count);
}

// Returns whole lines.
[[nodiscard]] inline std::string DescribeSkippedIds(uint64_t skipped_ids, uint64_t tables) {
  const std::string raised = skipped_ids == 0 || tables == 0
                                 ? "No counter of a table was raised.\n"
                                 : "The counters of all tables and queues (" +
                                       std::to_string(tables) + ") were raised by " +
                                       std::to_string(skipped_ids) +
                                       ", to skip the numbers of lost writes.\n";
  return raised +
         "Plain counters are not raised: if you have any, raise them with `keelctl add --note "
         "recovery` before applications write.\nIf a table was created after this point, raise its "
         "counter yourself.\n";
}

}  // namespace keel::ctl
