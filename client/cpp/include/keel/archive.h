// Opens keeld's continuous archive, so that History reaches revisions that the cluster has
// compacted.
//
// The reader needs the server's storage code. So it is a library of its own, which a program links
// as Keel::archive (docs/reference/sdk.md). Its calls block; one thread at a time may make them.
#pragma once

#include <functional>
#include <memory>
#include <string>

#include "keel/client.h"
#include "keel/history.h"

namespace keel {

struct ArchiveOptions {
  std::string directory = {};  // keeld's --archive, or the archive of one cluster in it
  // The cluster's recovery key, or its --archive-key-file; empty if the archive is not encrypted.
  std::string key_file = {};
  // An existing directory for this reader alone. It gets a copy of the whole store, not encrypted,
  // until the reader is destroyed.
  std::string work_directory = {};
  // Called regularly. If it returns false, the work ends with CANCELLED.
  std::function<bool()> on_progress = {};
};

// Reads only the key file; errors of the archive appear when it is first needed. The archive must
// be that of the client's cluster, and the client must outlive the result.
[[nodiscard]] Result<std::unique_ptr<Archive>> OpenArchive(const Client& client,
                                                           ArchiveOptions options);

}  // namespace keel
