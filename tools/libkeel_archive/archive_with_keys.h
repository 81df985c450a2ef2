// Opens an archive like keel/archive.h, but with keys that are in no key file. Only keelctl uses
// it.
#pragma once

#include <memory>

#include "keel/archive.h"
#include "server/backup/keys.h"

namespace keel {

// Ignores `options.key_file`.
[[nodiscard]] Result<std::unique_ptr<Archive>> OpenArchive(const Client& client,
                                                           ArchiveOptions options,
                                                           backup::Keys keys);

}  // namespace keel
