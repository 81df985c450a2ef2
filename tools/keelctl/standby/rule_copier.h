// Copies the settings of a source, and its rules for the kept history, into its standby.
#pragma once

#include "tools/keelctl/calls/calls.h"

namespace keel::ctl {

// Writes what differs, and returns whether it has changed a setting. A source of etcd has nothing
// to copy. The calls block.
[[nodiscard]] Result<bool> CopyRules(Calls& source, Calls& target);

// The setting of both clusters. It is not copied, because it describes the disks of each one.
struct EncryptionAtRest {
  bool at_source = false;
  bool at_target = false;

  // Returns FAILED_PRECONDITION if the copy would drop the encryption.
  Status Check() const;
};
[[nodiscard]] Result<EncryptionAtRest> ReadEncryptionAtRest(Calls& source, Calls& target);

}  // namespace keel::ctl
