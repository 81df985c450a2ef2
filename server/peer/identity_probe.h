// Asks the member at an address to identify itself. Used before a cluster runs, and by members that
// join one.
//
// It makes one attempt for each URL of the member and returns the first answer. It calls `done`
// exactly once, within its timeout, unless it is destroyed first. The class belongs to the
// transport and runs on its executor.
#pragma once

#include <functional>
#include <map>
#include <memory>
#include <optional>
#include <span>
#include <string>
#include <vector>

#include "net/io/dialer.h"
#include "net/lifetime_token.h"
#include "net/transport/connection.h"
#include "server/node/members/bootstrap.h"
#include "server/peer/framing.h"

namespace keel::peers {

// The protocol on the dialed connection, without a socket.
class IdentityProbeSession final : public net::Session {
 public:
  IdentityProbeSession(net::SessionHost* host,
                       std::function<void(Result<node::MemberDescription>)> done)
      : host_(host), done_(std::move(done)), reader_(0) {
    AppendWireFrame(FrameKind::kIdentityRequest, {}, &out_);
  }

  void Receive(std::string_view bytes, uint64_t now_us) override;
  void Produce(net::OutputQueue* out) override {
    out->Append(out_);
    out_.clear();
  }
  void OnTime(uint64_t /*now_us*/) override {}
  [[nodiscard]] uint64_t NextWakeUs() const override { return kNever; }
  void StartDrain(uint64_t /*now_us*/) override { closing_ = true; }
  [[nodiscard]] bool WantsClose() const override { return closing_; }
  void OnTransportClosed(const Status& reason) override;

 private:
  void End(Result<node::MemberDescription> answer);

  net::SessionHost* const host_;
  std::function<void(Result<node::MemberDescription>)> done_;
  FrameReader reader_;
  std::string out_;
  bool closing_ = false;
};

class IdentityProbe {
 public:
  struct Options {
    net::Dialer::Environment dialing;
    const Clock* clock = nullptr;
    std::span<char> receive_buffer;
    std::vector<net::Address> addresses;
    uint64_t timeout_us = 0;
    // Called once. It must not destroy the probe.
    std::function<void(Result<node::MemberDescription>)> done;
  };
  explicit IdentityProbe(Options options);
  ~IdentityProbe();
  IdentityProbe(const IdentityProbe&) = delete;
  IdentityProbe& operator=(const IdentityProbe&) = delete;

 private:
  void Dial();
  void OnConnect(Result<std::unique_ptr<net::ByteStream>> stream);
  void OnAnswer(Result<node::MemberDescription> answer);
  void End(Result<node::MemberDescription> answer);

  const Options options_;
  Executor* const executor_;
  size_t attempts_ = 0;
  Status last_failure_ = Unavailable("the member has no valid peer URL");
  bool ended_ = false;
  TimerId timer_;
  std::unique_ptr<net::Dialer> dialer_;
  std::unique_ptr<net::Connection> connection_;
  net::LifetimeToken alive_;
};

// Owns the probes that are running, and destroys each one after its answer.
class IdentityProbes {
 public:
  // `done` replaces that of the options. It runs in a task of its own, so it may start probes.
  void Start(IdentityProbe::Options options, OnceCallback<Result<node::MemberDescription>> done);
  // Ends all probes without an answer.
  void Clear() { running_.clear(); }

 private:
  struct Running {
    std::unique_ptr<IdentityProbe> probe;
    OnceCallback<Result<node::MemberDescription>> done;
  };

  std::map<uint64_t, Running> running_;
  uint64_t next_number_ = 1;
  net::LifetimeToken alive_;
};

}  // namespace keel::peers
