// Reads the log during a recovery, record by record, and builds the initial state of the core.
//
// It stores one item for each run of entries with the same term, and all config entries. The core
// reads other entries from disk if it needs them, which is faster than copying all of them here.
// One thread uses it, during one start.
#pragma once

#include <map>
#include <optional>

#include "raft/initial_state.h"
#include "raft/log.h"
#include "server/node/storage/log_sizes.h"
#include "wal/types.h"

namespace keel::node {

class LogReader final : public wal::LogVisitor {
 public:
  Status OnEntry(const wal::EntryView& entry) override;
  void OnBase(const wal::Position& base) override;
  void OnCleared(const wal::Position& base) override;

  // The config entries read so far.
  [[nodiscard]] const std::map<Index, raft::Entry>& configs() const { return configs_; }
  // The time in the last command that was read.
  [[nodiscard]] std::optional<uint64_t> last_stamped_ms() const { return last_stamped_ms_; }
  [[nodiscard]] const LogSizes& sizes() const { return sizes_; }
  // `config` is the config at the base of the log, or null.
  [[nodiscard]] raft::InitialState Finish(std::shared_ptr<const raft::Config> config) const;

 private:
  raft::Position base_;
  // After a compaction, the segments may start with entries before the record that sets the base.
  // Until that record is read, log_ begins after base_, and the term before its first entry is
  // unknown.
  raft::Log log_;
  LogSizes sizes_{LogSizes::Start()};
  std::map<Index, raft::Entry> configs_;
  std::optional<uint64_t> last_stamped_ms_;
};

}  // namespace keel::node
