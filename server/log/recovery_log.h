// The lines of the log that tell an operator about a damaged log, or about an entry that stops the
// members, and what to do (docs/reference/recovery.md). Any thread may call these functions.
#pragma once

#include "server/node/node.h"

namespace keel::server {

void LogInterruptedApply(const node::ApplyProgress& found);
void LogDamagedRecords(const wal::RecoveryReport& report);
// Logs nothing unless the member is damaged.
void LogDamagedMember(const node::NodeStatus& status);
// OK means that a new store has replaced the damaged one.
void LogStoreDamage(const Status& damage);
// For every notice except kRemoved, which stops the member.
void LogNotice(const raft::Notice& notice);
void LogVoidRequested(const raft::Position& entry);
void LogVoided(const raft::Position& entry);

}  // namespace keel::server
