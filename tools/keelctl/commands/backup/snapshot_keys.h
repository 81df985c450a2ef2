// Chooses the key with which `snapshot save` encrypts. A cluster of `cluster init` gets the current
// key of its backups, unless the operator has chosen plain ones. The calls block the main thread.
#pragma once

#include <string>

#include "server/backup/keys.h"
#include "tools/keelctl/cli/command.h"

namespace keel::ctl {

// Returns whether the program was started as `etcdctl`, as it is through the link in the image.
// Then `snapshot save` writes etcd's format, which cannot be encrypted.
[[nodiscard]] bool RunsAsEtcdctl();

// For the cluster at the command's endpoints. As etcdctl, it fails where it would return a key.
[[nodiscard]] Result<backup::Keys> ChooseKeysOfCluster(CommandContext& context);
// For the member in --data-dir.
[[nodiscard]] Result<backup::Keys> ChooseKeysOfDirectory(const CommandContext& context,
                                                         const std::string& master_key);

}  // namespace keel::ctl
