// The alarms of all members. They are replicated, so that all members refuse the same commands.
//
// NOSPACE refuses commands that add data, CORRUPT refuses all writes. An alarm consists of a kind
// and a member id, and both are needed to clear it. The id is 0 if a client raised the alarm
// without naming a member. The class belongs to the apply role.
#pragma once

#include <set>
#include <utility>

#include "kv/command/command.h"
#include "kv/engine/engine.h"
#include "kv/index/layout.h"

namespace keel::kv {

class Alarms {
 public:
  using Raised = std::set<std::pair<AlarmKind, NodeId>>;

  void Apply(const AlarmOp& op, WriteBatch* batch);
  [[nodiscard]] bool IsRaised(AlarmKind kind) const;
  [[nodiscard]] const Raised& raised() const { return raised_; }

  Status Load(Engine* engine);

 private:
  Raised raised_;
};

}  // namespace keel::kv
