// Keeps objects below a prefix in a bucket of S3, or of a compatible service.
//
// It uses the first version of ListObjects, which all services have, GetObject, PutObject,
// DeleteObjects and multipart uploads, and no conditional writes.
#pragma once

#include <memory>
#include <string>

#include "server/backup/s3/s3_client.h"
#include "server/backup/store/object_store.h"

namespace keel::backup {

// `folder` has no slash at either end, and may be empty.
[[nodiscard]] std::unique_ptr<ObjectStore> MakeS3Store(std::shared_ptr<S3Client> client,
                                                       const std::string& folder);

}  // namespace keel::backup
