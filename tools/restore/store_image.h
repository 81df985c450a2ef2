// The contents of a store in the form in which a standby loads them, and the updates that do so.
// A restore of etcd's files uses the same updates on a local store.
//
// The calls block; one thread at a time may make them.
#pragma once

#include <functional>
#include <memory>
#include <vector>

#include "backup/etcd/database.h"
#include "kv/command/command.h"
#include "kv/read/read_view.h"

namespace keel::restore {

struct StoreImage {
  Revision compacted;
  kv::CopiedAuth auth;
  std::vector<kv::CopiedLease> leases;
  // Visits the versions in the order in which they were written, and returns the store's revision.
  std::function<Result<Revision>(const backup::EtcdDatabase::Visitor&)> for_each_version;
};
[[nodiscard]] StoreImage ImageOf(std::shared_ptr<const backup::EtcdDatabase> database);
[[nodiscard]] Result<StoreImage> ImageOf(std::shared_ptr<const kv::ReadView> view);

// `send` sets the fields `source_id` and `after`.
using SendUpdate = std::function<Status(kv::SourceUpdate update)>;
// Sends the image to a standby that has its revisions up to `after`. Users come first, so that the
// keys are never unprotected.
Status LoadImage(const StoreImage& image, Revision after, const SendUpdate& send);

// A transaction of etcd can put and delete the same key. This keeps only the effect of both.
void MergeRepeatedKeys(std::vector<kv::KeyValue>* changes);

}  // namespace keel::restore
