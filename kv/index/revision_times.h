// Records when, by whom and why each revision was made.
//
// One record of the engine covers all revisions of a batch. It is a list of runs: the number of
// revisions that have the same origin, the log time, the elapsed time and the changed bytes as
// distances from those of the previous run, the user and the note. An object collects the runs of
// the current batch and belongs to the apply role.
#pragma once

#include <cstdint>
#include <optional>
#include <string>
#include <string_view>

#include "base/result.h"
#include "kv/command/command.h"
#include "kv/engine/engine.h"
#include "kv/index/layout.h"
#include "kv/index/state.h"

namespace keel::kv {

struct RevisionOrigin {
  uint64_t time_ms = 0;  // the log time
  std::string user;      // empty if authentication was off, or the cluster made the change
  std::string note = {};
  uint64_t elapsed_ms = 0;  // see LogClock

  friend bool operator==(const RevisionOrigin&, const RevisionOrigin&) = default;
};

// Consecutive revisions with the same origin.
struct RevisionRun {
  Revision first;
  RevisionOrigin origin;
  uint64_t changed_bytes = 0;  // StoreState::changed_bytes before the first of them
};

class RevisionTimes {
 public:
  // Adds the next revision, whose changes state.changed_bytes must not include yet.
  void Add(const StoreState& state, const Origin& sender);
  // Puts the record into the batch, if there are revisions. The last of them is `last`.
  void Flush(Revision last, WriteBatch* batch);

  [[nodiscard]] static Result<std::optional<RevisionOrigin>> Find(EngineIterator* iterator,
                                                                  Revision revision);
  // Returns the run of the revision or, if that has no record, the next run.
  [[nodiscard]] static Result<std::optional<RevisionRun>> FindRun(EngineIterator* iterator,
                                                                  Revision revision);

 private:
  void EndRun();

  std::string runs_;
  uint64_t revisions_ = 0;    // in runs_
  uint64_t previous_ms_ = 0;  // the time of the last run in runs_
  uint64_t previous_elapsed_ms_ = 0;
  uint64_t previous_changed_bytes_ = 0;
  RevisionOrigin run_;
  uint64_t run_changed_bytes_ = 0;
  uint64_t run_revisions_ = 0;
};

}  // namespace keel::kv
