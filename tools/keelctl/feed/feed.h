// Delivers the rows of some tables, and then their changes, to a sink (docs/design/feed.md).
//
// Each round reads Keel's newest revision, during a copy together with a page of rows, and brings
// the sink up to that revision. The command's thread runs it; any thread may read the gauges.
#pragma once

#include <atomic>
#include <chrono>
#include <cstdint>
#include <optional>
#include <string>
#include <vector>

#include "tools/keelctl/calls/calls.h"
#include "tools/keelctl/cli/progress.h"
#include "tools/keelctl/feed/changes.h"
#include "tools/keelctl/feed/pages.h"
#include "tools/keelctl/feed/sink.h"

namespace keel::ctl::feed {

class Feed {
 public:
  struct Options {
    std::string first_table;  // any one that the user has named
    bool is_once = false;
    Sink::CheckTable check_table;
  };
  Feed(Calls* calls, Sink* sink, Terminal* terminal, Options options);

  // Runs until the user interrupts it, a failure cannot be cured by waiting, or, with `is_once`,
  // the sink has caught up.
  Status Run();

  // Returns nothing until the sink has answered. Otherwise each restart would hide the lag.
  [[nodiscard]] std::optional<double> LagSeconds() const;
  [[nodiscard]] bool is_copying() const { return is_copying_; }

 private:
  [[nodiscard]] bool IsDone() const { return options_.is_once && current_at_.load() > resumed_at_; }
  Status Follow();
  Status RunRound(ChangeStream& stream);
  // Removes the changes that the sink already has or that a later page will bring, and numbers
  // the others.
  void KeepNewChanges(std::vector<Change>* changes) const;
  void AddPage(Page page, Step* step) const;
  Status Write(const Step& step, ChangeStream& stream);
  Status AwaitOtherFeed();
  void Report(const std::string& line);

  Calls& calls_;
  Sink& sink_;
  Terminal& terminal_;
  const Options options_;
  PageReader pages_;
  std::vector<std::string> tables_;
  Position position_;
  std::optional<Progress> progress_;
  uint64_t copied_rows_ = 0;
  std::string last_report_;
  std::optional<SteadyTime> failing_since_;
  SteadyTime resumed_at_;  // from then on, the sink has known this feed's tables
  std::atomic<SteadyTime> current_at_ = std::chrono::steady_clock::now();
  std::atomic<bool> has_resumed_ = false;  // both sides have answered once
  std::atomic<bool> is_copying_ = false;
};

}  // namespace keel::ctl::feed
