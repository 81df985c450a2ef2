// Reads a table page by page, each page at Keel's newest revision. So no compaction can end the
// walk, but the pages belong to different revisions. One thread.
#pragma once

#include <cstdint>
#include <optional>
#include <string>
#include <vector>

#include "api/mvccpb/kv.pb.h"
#include "tools/keelctl/calls/calls.h"
#include "tools/keelctl/feed/position.h"

namespace keel::ctl::feed {

// The read is linearizable, and needs the permission to read the whole table.
[[nodiscard]] Result<Head> ReadHead(Calls& calls, const std::string& table);

struct Page {
  Head head;
  std::vector<mvccpb::KeyValue> rows;  // their keys lack the table's name and the slash
  std::optional<std::string> next;     // where the next page begins, unless this is the last
};

class PageReader {
 public:
  explicit PageReader(Calls* calls) : calls_(*calls) {}

  // Returns the rows from the key part `first` on.
  [[nodiscard]] Result<Page> Read(const std::string& table, const std::string& first);

 private:
  Calls& calls_;
  int64_t limit_ = 16;  // follows the size of the rows
};

}  // namespace keel::ctl::feed
