// Completes the TLS handshakes of accepted connections before any session sees them.
//
// Each handshake has a time limit. At the maximum number of handshakes the oldest one is closed, so
// idle clients cannot keep others out. A failed client gets the reason if its protocol allows that:
// a TLS alert, or an HTTP response to plain text. On an address with optional TLS, the first bytes
// decide. A listener owns the acceptor, on its executor.
#pragma once

#include <atomic>
#include <cstddef>
#include <cstdint>
#include <functional>
#include <map>
#include <memory>
#include <string_view>

#include "base/clock.h"
#include "base/executor.h"
#include "net/byte_stream.h"
#include "net/lifetime_token.h"
#include "net/tls/context_source.h"

namespace keel::net::tls {

// Returns whether a connection that begins with these bytes speaks TLS.
[[nodiscard]] bool IsHandshake(std::string_view first_bytes);

struct AcceptorOptions {
  // Must outlive the acceptor.
  ContextSource* contexts = nullptr;
  // Also accept connections without TLS.
  bool allows_plain_text = false;
  size_t handshakes_max = 1'000;
  // If not null, counts the handshakes of several acceptors, which then share the limit.
  std::atomic<size_t>* shared_handshakes = nullptr;
  uint64_t timeout_us = 10'000'000;
  // May be empty. The code is kCancelled if the client has only fallen silent or gone away.
  std::function<void(std::string_view peer, const Status& why)> on_failed;
};

class Acceptor {
 public:
  using OnAccept = std::function<void(std::unique_ptr<ByteStream>)>;

  Acceptor(Executor* executor, const Clock* clock, AcceptorOptions options, OnAccept on_accept);
  ~Acceptor();
  Acceptor(const Acceptor&) = delete;
  Acceptor& operator=(const Acceptor&) = delete;

  // Holds `ticket` until the handshake has ended.
  void Accept(std::unique_ptr<ByteStream> stream, std::shared_ptr<const void> ticket = nullptr);
  [[nodiscard]] size_t handshakes() const { return pending_.size(); }

 private:
  class Pending;

  // Pending connections call these functions. Finish and Drop destroy the pending connection.
  void Finish(uint64_t number, std::unique_ptr<ByteStream> stream);
  void Fail(std::string_view peer, const Status& why);
  void Drop(uint64_t number);
  void Arm();
  void OnTimer();

  Executor* const executor_;
  const Clock* const clock_;
  const AcceptorOptions options_;
  const OnAccept on_accept_;
  std::atomic<size_t> own_handshakes_ = 0;
  std::atomic<size_t>* const handshakes_ =
      options_.shared_handshakes != nullptr ? options_.shared_handshakes : &own_handshakes_;
  // The oldest is first.
  std::map<uint64_t, std::unique_ptr<Pending>> pending_;
  uint64_t next_number_ = 1;
  TimerId timer_;
  LifetimeToken alive_;
};

}  // namespace keel::net::tls
