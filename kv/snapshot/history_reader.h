// Reads all versions that a view can serve, in the order in which they were written.
//
// The engine keeps versions by key, and the revision index ends at the compacted revision. So the
// reader scans all records, without the large values, and keeps the oldest unread ones that fit
// into its memory. It returns those and scans again. One thread at a time uses the reader.
#pragma once

#include <functional>
#include <memory>
#include <optional>
#include <string>
#include <utility>
#include <vector>

#include "kv/engine/value_files.h"
#include "kv/read/bulk_reader.h"
#include "kv/read/read_view.h"

namespace keel::kv {

class HistoryReader {
 public:
  struct Options {
    size_t memory_bytes_max = size_t{64} << 20;
    // If set, it is called for every version, in any order, before the first one is visited.
    std::function<void(std::string_view key, Revision mod, const DataRecord& record)> on_found;
  };
  HistoryReader(std::shared_ptr<const ReadView> view, Options options);

  // Version 0 stands for a deletion. `sub` is the number of the change within its revision.
  using Visitor = std::function<Status(KeyValue version, uint32_t sub)>;
  // Works for a few milliseconds, and may visit no version. Requires !done(), and that no step has
  // failed.
  Status Step(const Visitor& visit);
  [[nodiscard]] bool done() const { return is_last_scan_ && scan_ == nullptr && !has_unvisited(); }

 private:
  using Position = std::pair<Revision, uint32_t>;
  struct Found {
    Position at;
    uint32_t key_bytes = 0;
    std::string bytes;  // the engine's key, and then its record

    [[nodiscard]] size_t cost_bytes() const { return sizeof(Found) + bytes.size(); }
    friend bool operator<(const Found& a, const Found& b) { return a.at < b.at; }
  };

  [[nodiscard]] bool has_unvisited() const { return !found_.empty() || !window_.empty(); }
  Status Scan();
  Status Consider(std::string_view record_key, std::string_view record);
  Status VisitSome(const Visitor& visit);

  const std::shared_ptr<const ReadView> view_;
  const Options options_;
  BulkReader window_;  // the versions that have left found_, and are visited next
  ValueReader values_;
  std::unique_ptr<EngineIterator> scan_;  // null between scans
  bool is_last_scan_ = false;
  Position visited_;             // the last visited version
  std::optional<Position> end_;  // the first version that did not fit into this scan
  // A heap during a scan, and afterwards sorted with the oldest last.
  std::vector<Found> found_;
  size_t found_bytes_ = 0;
  std::string compacted_key_;  // the prefix of the last key whose older versions are compacted
  std::string key_;            // kept to reuse its memory
};

}  // namespace keel::kv
