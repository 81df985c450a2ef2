// Checks the consistency of a complete state in one pass over its records.
//
// It checks the state's own numbers (live keys, their bytes, revision, compaction), the versions of
// each key, that data and revision index have the same changes above the compacted revision, and
// that leases and their attached keys match. Sets whose elements arrive in different orders are
// compared by the sum of the elements' checksums, so memory grows only with the number of leases.
// One thread at a time uses it.
#pragma once

#include <cstdint>
#include <string>
#include <string_view>
#include <unordered_set>

#include "base/status.h"
#include "kv/index/layout.h"
#include "kv/index/state.h"
#include "kv/snapshot/snapshot_format.h"

namespace keel::backup {

class StateCheck {
 public:
  // `compacted` is the compacted revision that the state record must have.
  explicit StateCheck(Revision compacted) : compacted_(compacted) {}

  // Adds the next record in key order. Returns DATA_LOSS with the record's key for an inconsistent
  // record.
  Status Add(const kv::SnapshotRecord& record);
  // Called after the last record.
  Status Finish(const kv::SnapshotHeader& header) const;

  [[nodiscard]] const kv::StoreState& state() const { return state_; }
  [[nodiscard]] uint64_t versions() const { return versions_; }
  [[nodiscard]] uint64_t leases() const { return leases_; }

 private:
  // The checksum of a set, independent of the order of its elements.
  struct Sum {
    uint64_t count = 0;
    uint64_t sum = 0;
    void Add(std::string_view element);
    friend bool operator==(const Sum&, const Sum&) = default;
  };
  // The next newer version of a key, with which the following older version is compared.
  struct Newer {
    bool deleted = false;
    Revision create;
    uint64_t version = 0;
  };

  bool AddData(std::string_view key, std::string_view value);
  bool AddRevision(std::string_view key, std::string_view value);
  bool AddAttached(std::string_view key);
  bool AddDeadline(std::string_view key);
  bool AddLease(std::string_view key);
  bool AddState(std::string_view key, std::string_view value);
  void AddLive(const std::string& key, const kv::DataRecord& record);
  // The view is valid until the next call.
  [[nodiscard]] std::string_view ChangeOf(std::string_view key, Revision revision, uint32_t sub,
                                          bool deleted);

  const Revision compacted_;
  kv::StoreState state_;
  bool has_state_ = false;
  std::string key_;
  Newer newer_;
  Revision newest_;
  uint64_t versions_ = 0;
  uint64_t live_keys_ = 0;
  uint64_t live_bytes_ = 0;
  uint64_t leases_ = 0;
  std::unordered_set<uint64_t> leases_missing_;
  uint64_t last_lease_ = 0;
  Sum changes_of_data_;
  Sum changes_of_index_;
  Sum attached_;
  Sum bound_;
  Sum deadlines_;  // from the index
  Sum expiring_;   // from the keys
  uint64_t first_deadline_ms_ = UINT64_MAX;
  // Buffers for the current record. Reusing their memory saves half of the time.
  std::string user_key_;
  std::string change_;
};

}  // namespace keel::backup
