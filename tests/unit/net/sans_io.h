// Helpers for tests of sessions: a host that counts calls, functions that return the output as a
// string, a connection between two sessions, and an observer that records events.
#pragma once

#include <memory>
#include <string>
#include <vector>

#include "base/prng.h"
#include "net/rpc/channel.h"
#include "net/session.h"

namespace keel::net {

class CountingHost final : public SessionHost {
 public:
  void WantsFlush() override { ++wanted; }
  int wanted = 0;
};

// Returns all output of the session, as if the socket never filled up.
[[nodiscard]] std::string Take(Session* session);
// Returns at most `bytes_max` bytes of the output, as a slow socket would.
[[nodiscard]] std::string TakeSome(Session* session, OutputQueue* out, size_t bytes_max);

// Transfers bytes between a client session and a server session until both have no more output.
class Wire {
 public:
  Wire(Session* client, Session* server) : client_(client), server_(server) {}

  uint64_t now_us = 1'000'000;
  // If set, splits the transferred bytes into pieces of random size.
  Prng* chop = nullptr;

  void Pump();
  // Lets time pass for both ends, then transfers their output.
  void Pass(uint64_t us);

 private:
  [[nodiscard]] bool Forward(Session* from, Session* to);

  Session* client_;
  Session* server_;
};

struct CallLog {
  std::vector<std::string> messages;
  Metadata trailers;
  Status status;
  int done = 0;
  int writable = 0;
  // The observer pauses after this many messages.
  size_t pause_after = SIZE_MAX;
};

// Returns an observer that records events in `log`, which must outlive it.
[[nodiscard]] std::unique_ptr<CallObserver> Observe(CallLog* log);

}  // namespace keel::net
