// Opens keeld's continuous archive, so that History reaches revisions that the cluster has
// compacted.
//
// The reader needs the server's storage code, so libkeel lacks it. Its calls block; one thread at a
// time may make them.
#pragma once

#include <functional>
#include <memory>
#include <string>

#include "keel/client.h"
#include "keel/history.h"
#include "server/backup/keys.h"

namespace keel {

struct ArchiveOptions {
  std::string directory = {};  // keeld's --archive, or the archive of one cluster in it
  // An existing directory for this reader alone. It gets a copy of the whole store, not encrypted,
  // until the reader is destroyed.
  std::string work_directory = {};
  // Called regularly. If it returns false, the work ends with CANCELLED.
  std::function<bool()> on_progress = {};
};

// Errors of the archive appear when it is first needed. The archive must
// be that of the client's cluster, and the client must outlive the result.
[[nodiscard]] Result<std::unique_ptr<Archive>> OpenArchive(const Client& client,
                                                           ArchiveOptions options,
                                                           backup::Keys keys);

}  // namespace keel
