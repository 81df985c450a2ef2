// The place to which a feed delivers: a SQL schema, or standard output. One thread uses a sink.
#pragma once

#include <chrono>
#include <cstddef>
#include <cstdint>
#include <functional>
#include <memory>
#include <optional>
#include <string>
#include <vector>

#include "base/result.h"
#include "tools/keelctl/feed/position.h"
#include "tools/keelctl/output/terminal.h"

namespace keel::ctl::feed {

class Schema;
using SteadyTime = std::chrono::steady_clock::time_point;

struct Change {
  RowKey key;
  int64_t revision = 0;
  std::optional<std::string> value;  // nothing: the row was deleted
  size_t number = 0;                 // counts the delivered changes of its revision, from 1
};

// Leads from the position that the sink has to the next one.
struct Step {
  bool begins_copy = false;     // the rows of an unfinished copy are forgotten
  std::vector<Change> changes;  // in the order of their revisions
  std::vector<Change> page;     // the next rows of a copy, as they are after the changes
  Position to;
  // If this is set, `to` includes all writes that Keel had acknowledged by then.
  std::optional<SteadyTime> current_at;
};

class Sink {
 public:
  virtual ~Sink() = default;

  struct Start {
    std::vector<std::string> tables;  // sorted; those that were named, and maybe more
    Position position;
    std::optional<SteadyTime> current_at;
  };
  // Fails unless the feed can follow the table, which the sink has never had if `is_new`.
  using CheckTable = std::function<Status(const std::string& table, bool is_new)>;
  // Returns where the feed must go on. It is called first, and again after any failure.
  [[nodiscard]] virtual Result<Start> Resume(const ReadHeadNow& read_head,
                                             const CheckTable& check) = 0;
  // Returns ALREADY_EXISTS if another feed has moved the position. While it waits, it calls
  // `meanwhile` again and again.
  virtual Status Write(const Step& step, const std::function<void()>& meanwhile) = 0;
  // Waits for a few seconds. Returns nothing if no other feed has written in that time, and
  // otherwise that feed's `current_at`.
  [[nodiscard]] virtual Result<std::optional<SteadyTime>> WatchOtherFeed() = 0;
};

// `tables` must be sorted. The schema must outlive the sink.
[[nodiscard]] std::unique_ptr<Sink> MakeSqlSink(Schema* schema, Terminal* terminal,
                                                std::vector<std::string> tables);
[[nodiscard]] std::unique_ptr<Sink> MakeLineSink(std::optional<Position> from,
                                                 std::vector<std::string> tables);

}  // namespace keel::ctl::feed
