// Uploads a large object in parts, and downloads one in ranges.
//
// Up to four requests run at once, each on a thread of its own. A download takes 40 MiB of memory.
// An upload takes 100 MiB or two parts, whichever is more. One thread at a time uses a writer or a
// file.
#pragma once

#include <cstddef>
#include <cstdint>
#include <memory>
#include <string>

#include "server/backup/s3/s3_client.h"
#include "server/backup/store/object_store.h"

namespace keel::backup {

// Returns the size of the part that begins at `offset`. S3 allows 10,000 parts, and the size of an
// object is unknown until its end. So the parts grow with the object, from 16 MiB to 1 GiB, which
// is enough for 5 TiB.
[[nodiscard]] size_t UploadPartBytes(uint64_t offset);

// An object that fits into one part takes one request.
[[nodiscard]] std::unique_ptr<ObjectWriter> StartUpload(std::shared_ptr<S3Client> client,
                                                        std::string key);
// Reads that continue each other from offset 0 on are fetched in advance. Others take a request
// each.
[[nodiscard]] Result<std::unique_ptr<ReadableFile>> StartDownload(std::shared_ptr<S3Client> client,
                                                                  std::string key);

}  // namespace keel::backup
