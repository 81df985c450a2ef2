// Lets the leader refuse a write that was checked against a state that is out of date.
//
// A member checks a write against the schemas before it proposes it, and may not know the newest
// schema. No transaction can compare a schema that its proposer does not know. So each write says
// up to which index its member had applied the log, and the leader refuses it if a later entry may
// have changed what the check has read. The member then catches up and checks again. Refused
// writes are in no log, so apply knows nothing of this. The class belongs to the node role.
#pragma once

#include <cstdint>

#include "base/ids.h"

namespace keel::node {

struct WriteCheck {
  // Part of the format of messages between members.
  enum class Kind : uint8_t {
    kNone = 0,   // the leader always accepts the command
    kPlain = 1,  // the check has read the schemas
    kTree = 2,   // it has also read the trees that have schemas, and the write changes one
    kSchema = 3  // as kTree, and the write changes a schema
  };
  Kind kind = Kind::kNone;
  Index applied;

  friend bool operator==(const WriteCheck&, const WriteCheck&) = default;
};

class WriteFence {
 public:
  // Returns whether the write may go to the core in its next step.
  [[nodiscard]] bool Admit(const WriteCheck& check) {
    if (check.kind == WriteCheck::Kind::kNone) return true;
    if (check.applied < (check.kind == WriteCheck::Kind::kPlain ? schemas_ : trees_)) return false;
    if (check.kind >= WriteCheck::Kind::kTree) trees_ = kInNextStep;
    if (check.kind == WriteCheck::Kind::kSchema) schemas_ = kInNextStep;
    return true;
  }

  // Must be called after each step of the core. Any entry of another leader may be a change.
  void OnStep(Index last, bool leads) {
    if (!leads || schemas_ == kInNextStep) schemas_ = last;
    if (!leads || trees_ == kInNextStep) trees_ = last;
  }

 private:
  static constexpr Index kInNextStep{UINT64_MAX};

  // No entry after these indexes changes a schema, or a schema or a tree.
  Index schemas_ = kInNextStep;
  Index trees_ = kInNextStep;
};

}  // namespace keel::node
