// The sessions of clients, by which a command that is sent twice takes effect once.
//
// A client opens a session through the log, and the session is bound to its user. Each command has
// a sequence number and the lowest number whose outcome the client still needs; older outcomes are
// deleted. If a command arrives again, the client gets the stored outcome. The number of sessions
// and the outcomes of each are limited. A session that was unused for `idle_max_ms` of log time is
// deleted, and its commands are then refused and never applied. The whole table is in memory and
// also in the engine. It belongs to the apply role.
#pragma once

#include <cstdint>
#include <map>
#include <optional>
#include <set>
#include <string>
#include <utility>

#include "kv/engine/engine.h"
#include "kv/mvcc/command.h"
#include "kv/mvcc/layout.h"
#include "kv/mvcc/outcome.h"

namespace keel::kv {

// These limits affect how the log is applied. Every member must have the same ones, or the members'
// states will differ.
struct SessionLimits {
  size_t sessions_max = 10'000;
  size_t answers_max = 1'024;                  // unacknowledged outcomes per session
  size_t answers_bytes_max = size_t{1} << 20;  // bytes of outcomes per session
  size_t answer_bytes_max = size_t{64} << 10;  // a larger outcome is not kept
  uint64_t idle_max_ms = 3'600'000;
};

class SessionTable {
 public:
  explicit SessionTable(const SessionLimits& limits) : limits_(limits) {}

  struct Scope {
    const Layout* layout = nullptr;
    WriteBatch* batch = nullptr;
    uint64_t log_time_ms = 0;
  };

  [[nodiscard]] KvError Open(SessionId id, const std::string& user, const Scope& scope);
  [[nodiscard]] KvError Close(SessionId id, const std::string& user, const Scope& scope);
  // Deletes all sessions that were unused for too long.
  void Expire(const Scope& scope);

  // The result of the check before a command is applied. Without an error and an answer, the
  // command is applied.
  struct DuplicateCheck {
    KvError refused = KvError::kNone;
    std::optional<Outcome> answer;
  };
  [[nodiscard]] DuplicateCheck CheckDuplicate(const Origin& origin, const Scope& scope);
  // Stores the outcome of a command that was applied.
  void SaveOutcome(const Origin& origin, const Outcome& outcome, const Scope& scope);

  [[nodiscard]] size_t size() const { return sessions_.size(); }
  [[nodiscard]] bool Contains(SessionId id) const { return sessions_.contains(id); }
  [[nodiscard]] size_t answers_bytes() const { return answers_bytes_; }

  Status Load(Engine* engine, const Layout& layout);

 private:
  struct Session {
    std::string user;
    uint64_t used_ms = 0;
    uint64_t lowest = 0;  // outcomes with lower numbers are deleted
    std::map<uint64_t, std::string> answers;
    size_t answers_bytes = 0;
  };
  using Sessions = std::map<SessionId, Session>;

  void Touch(SessionId id, Session* session, const Scope& scope);
  void Acknowledge(SessionId id, Session* session, uint64_t lowest, const Scope& scope);
  void Drop(Sessions::iterator at, const Scope& scope);

  const SessionLimits limits_;
  Sessions sessions_;
  std::set<std::pair<uint64_t, SessionId>> by_use_;
  size_t answers_bytes_ = 0;
};

}  // namespace keel::kv
