// The options of a log. They are plain values.
#pragma once

#include <cstddef>
#include <cstdint>
#include <string>

#include "base/ids.h"

namespace keel::wal {

struct LogOptions {
  // The directory contains only the log. Begin creates it if it is missing; its parent must exist.
  std::string directory;
  // Every segment's header names the member, and the log of another member is refused.
  NodeId member;
  // The length of a segment. A longer batch gets a longer segment.
  uint64_t segment_bytes = uint64_t{64} << 20;
  // The number of old segments that are kept for reuse. Further ones are deleted.
  size_t spares_max = 2;
  // The number of bytes that one call of Prepare writes.
  uint64_t prepare_step_bytes = uint64_t{1} << 20;
};

}  // namespace keel::wal
