// Reads the end of the Raft log in the data directory of a stopped etcd.
//
// etcd writes its database only every 100 ms, so after a crash the log has acknowledged writes that
// the database lacks. A file of the log is a sequence of frames: a length (7 bytes, little-endian),
// a byte whose low three bits count the padding, a WalRecord, and the padding. Zeros follow the
// last.
#pragma once

#include <cstdint>
#include <functional>
#include <string>
#include <vector>

#include "api/etcdserverpb/files.pb.h"
#include "base/file_system.h"
#include "base/ids.h"

namespace keel::backup {

struct EtcdLog {
  std::vector<etcdserverpb::RaftEntry> entries;  // without gaps
  // The member knew that the entries up to here are committed. Later ones may be committed too.
  Index commit;
  uint64_t member = 0;  // whose log this is
};

// Returns the entries after `after` from the files in `directory`. Like etcd, it ignores a last
// record that a crash has torn. Other damage is DATA_LOSS with the file and the offset.
// With `keeps_data`, the entries for which it returns false come without their data.
using EtcdEntryFilter = std::function<bool(const etcdserverpb::RaftEntry&)>;
[[nodiscard]] Result<EtcdLog> ReadEtcdLog(FileSystem* files, const std::string& directory,
                                          Index after, const EtcdEntryFilter& keeps_data = {});
// Returns the index before the first entry of the oldest file.
[[nodiscard]] Result<Index> FindEtcdLogBase(FileSystem* files, const std::string& directory);

[[nodiscard]] Result<std::string> ReadEtcdFile(FileSystem* files, const std::string& path);

}  // namespace keel::backup
