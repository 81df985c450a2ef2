// Turns the image of a store, a database in etcd's format, into the updates that a standby loads.
// A restore of etcd's files uses the same updates on a local store.
//
// The calls block; one thread at a time may make them.
#pragma once

#include <functional>
#include <vector>

#include "kv/command/command.h"
#include "server/backup/etcd/database.h"

namespace keel::restore {

// `send` sets the fields `source_id` and `after`.
using SendUpdate = std::function<Status(kv::SourceUpdate update)>;
// Sends the image to a standby that has its revisions up to `after`. Users come first, so that the
// keys are never unprotected.
Status LoadImage(const backup::EtcdDatabase& image, Revision after, const SendUpdate& send);

// A transaction of etcd can put and delete the same key. This keeps only the effect of both.
void MergeRepeatedKeys(std::vector<kv::KeyValue>* changes);

}  // namespace keel::restore
