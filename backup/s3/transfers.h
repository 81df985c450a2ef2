// Uploads a large object in parts, and downloads one in ranges.
//
// Four requests run at once, each on a thread of its own. So an upload takes up to 80 MiB of
// memory, and a download 40 MiB. One thread at a time uses a writer or a file.
#pragma once

#include <memory>
#include <string>

#include "backup/s3/s3_client.h"
#include "backup/store/object_store.h"

namespace keel::backup {

// An object that fits into one part takes one request. The largest object has 160 GiB.
[[nodiscard]] std::unique_ptr<ObjectWriter> StartUpload(std::shared_ptr<S3Client> client,
                                                        std::string key);
// Reads that continue each other from offset 0 on are fetched in advance. Others take a request
// each.
[[nodiscard]] Result<std::unique_ptr<ReadableFile>> StartDownload(std::shared_ptr<S3Client> client,
                                                                  std::string key);

}  // namespace keel::backup
