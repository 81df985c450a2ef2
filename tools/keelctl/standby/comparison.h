// Compares all keys of two clusters at one revision, with their values, revisions and leases.
//
// The hashes that servers compute cannot be used, because those of etcd and Keel differ. So the
// client reads and hashes both sides. The calls block.
#pragma once

#include <cstdint>
#include <string>
#include <utility>
#include <vector>

#include "tools/keelctl/calls/calls.h"
#include "tools/keelctl/output/terminal.h"

namespace keel::ctl {

struct KeysDigest {
  int64_t revision = 0;
  uint64_t keys = 0;
  uint64_t hash = 0;
  // Every thousandth key with the hash up to it, to say where two clusters differ.
  std::vector<std::pair<std::string, uint64_t>> marks;
};

struct DigestOptions {
  int64_t revision = 0;  // 0: the current one
  // An etcd that began with a snapshot of Keel has deadlines in its files, but may not return them.
  bool has_deadlines = true;
};
[[nodiscard]] Result<KeysDigest> DigestKeys(Calls& calls, Terminal* terminal,
                                            const DigestOptions& options);
// Returns DATA_LOSS if the digests differ.
[[nodiscard]] Status CompareDigests(const KeysDigest& source, const KeysDigest& target);

}  // namespace keel::ctl
