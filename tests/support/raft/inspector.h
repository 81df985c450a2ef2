// Gives tests two things that a core hides from its driver: its whole state as bytes, and timers
// that expire while the clock stands still.
#pragma once

#include <string>

#include "raft/raft.h"

namespace keel::raft {

enum class Timer : uint8_t {
  kElection,   // a member that does not lead campaigns
  kHeartbeat,  // a leader sends heartbeats, asks its silent peers again, and does its other duties
  kQuorum,     // a leader finds that nobody has replied, and steps down
  kTransfer,   // a leader gives up the transfer of its leadership, and takes proposals again
};

// Makes the timer due, so that it runs at the next Tick. Returns false if the core has no such
// timer at the moment.
[[nodiscard]] bool MakeDue(Raft& core, Timer timer);

// Returns a copy that writes no trace, and so can outlive the original's sink.
[[nodiscard]] Raft CopyWithoutTrace(const Raft& core);

// These append bytes that stand for the value. Two values with equal bytes behave alike while the
// clock stands still; inspector.cc says which fields are left out, and why.
void Encode(const Raft& core, std::string* bytes);
void Encode(const Message& message, std::string* bytes);
void Encode(const Entry& entry, std::string* bytes);
void Encode(const SnapshotMeta& meta, std::string* bytes);
void Encode(const Persist& write, std::string* bytes);  // without its number
void Encode(uint64_t number, std::string* bytes);

}  // namespace keel::raft
