// Operations for administrators: status, alarms, defragmentation, hashes and snapshots.
//
// To address one member, write Maintenance(client.WithTarget(Target::At("10.0.0.1:2379"))).
#pragma once

#include <cstdint>
#include <functional>
#include <string>
#include <string_view>
#include <utility>
#include <vector>

#include "keel/async.h"
#include "keel/kv.h"
#include "keel/types.h"

namespace keel {

struct StatusRequest {};
struct MemberStatus {
  Header header;
  std::string version;
  std::string storage_version;
  uint64_t db_size_bytes = 0;
  uint64_t db_size_in_use_bytes = 0;
  uint64_t db_quota_bytes = 0;
  NodeId leader;  // as far as this member knows
  Index raft_index;
  Index raft_applied_index;
  Term raft_term;
  std::vector<std::string> errors;
  bool learner = false;
};

struct Alarm {
  enum class Kind : uint8_t { kNone, kNoSpace, kCorrupt };
  NodeId member = {};
  Kind kind = Kind::kNone;
};
struct AlarmRequest {
  enum class Action : uint8_t { kGet, kActivate, kDeactivate };
  Action action = Action::kGet;
  // If the member is none, the request concerns every member; kNone means every kind.
  Alarm alarm = {};
};
struct AlarmResult {
  Header header;
  std::vector<Alarm> alarms;
};

struct DefragmentRequest {};
struct DefragmentResult {};
struct HashKvRequest {
  Revision revision = {};  // hash the changes up to this revision; none: all
};
struct HashResult {
  Header header;
  uint32_t hash = 0;
  Revision compact_revision;
  Revision hash_revision;
};

struct SnapshotPiece {
  // The header of the first piece has the revision of the snapshot.
  Header header;
  uint64_t remaining_bytes = 0;
  std::string_view blob;
  std::string version;
};

class Maintenance {
 public:
  explicit Maintenance(const Kv& kv) : view_(kv.view()) {}

  KEEL_OPERATION(Result<MemberStatus>, Status, StatusRequest);
  KEEL_OPERATION(Result<AlarmResult>, Alarms, AlarmRequest);
  KEEL_OPERATION(Result<DefragmentResult>, Defragment, DefragmentRequest);
  KEEL_OPERATION(Result<HashResult>, HashKv, HashKvRequest);

  // Reads the complete store of one member and calls `on_piece` on this thread with each piece. The
  // last 32 bytes are the SHA-256 hash of all bytes before them. `on_piece` stops the snapshot by
  // returning an error.
  keel::Status Snapshot(const std::function<keel::Status(const SnapshotPiece&)>& on_piece) const;

 private:
  View view_;
};

}  // namespace keel
