// Reads the encryption key of a data directory that flags name.
#pragma once

#include <string>

#include "base/fs/posix_file_system.h"
#include "server/storage/encryption/master_key.h"
#include "tools/keelctl/calls/interrupt.h"
#include "tools/keelctl/cli/command.h"

namespace keel::ctl {

inline constexpr Flag kMemberKeyFileFlag = {"encryption-key-file", 0, FlagKind::kText, "",
                                            "the key of an encrypted data directory, as for keeld"};
inline constexpr Flag kMemberKeyCommandFlag = {"encryption-key-command", 0, FlagKind::kText, "",
                                               "a command that prints that key"};

// Returns an empty string if neither flag is set.
[[nodiscard]] inline Result<std::string> MemberKeyOf(const CommandContext& context) {
  PosixFileSystem files;
  return encryption::LoadKey(&files,
                             {.file = context.flags().Text("encryption-key-file"),
                              .command = context.flags().Text("encryption-key-command")},
                             interrupt::StopRequested);
}

}  // namespace keel::ctl
