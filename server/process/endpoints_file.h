// Keeps the client URLs of all members in a file, this member's first. The operator's profile reads
// it, so keelctl finds the other members even while this one is down.
#pragma once

#include <string>

#include "base/executor.h"
#include "server/node/node.h"

namespace keel::server {

// Compares the file once a second on `executor`, which may block, and must stop before the node is
// destroyed.
void KeepEndpointsFile(const node::Node* node, Executor* executor, const std::string& path);

}  // namespace keel::server
