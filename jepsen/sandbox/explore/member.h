// The empty cluster of one run: a keeld, and a connection to it that passes no proxy.
//
// The process dies with the thread that has started it. Use it on the run's thread, which also runs
// the loop. Start and Call run that loop while they wait, so its tasks must not use them.
#pragma once

#include <functional>
#include <memory>
#include <string>
#include <string_view>

#include "base/process/child.h"
#include "base/process/ports.h"
#include "base/result.h"
#include "jepsen/sandbox/explore/roles.h"
#include "net/io/event_loop.h"
#include "net/transport/asio_channel.h"

namespace google::protobuf {
class MessageLite;
}

namespace keel::jepsen::explore {

// Runs the loop's tasks for this time.
void RunLoop(net::EventLoop* loop, Duration time);

class Member {
 public:
  struct Options {
    std::string program;
    std::string directory;  // gets its data and its log
    net::EventLoop* loop = nullptr;
  };
  // Returns when the member serves.
  static Result<std::unique_ptr<Member>> Start(const Options& options);

  [[nodiscard]] net::Channel* channel() { return &channel_; }
  [[nodiscard]] net::Address address() const { return {.port = ports_->ports()[0]}; }
  // A further port, which is reserved for the program.
  [[nodiscard]] uint16_t spare_port() const { return ports_->ports()[2]; }
  // Fails with the end of its log if the process has ended.
  [[nodiscard]] Status CheckRunning();

  // From now on, Call uses the login in this metadata, if it has one.
  void CopyLogin(const net::Metadata& metadata);
  Status Call(std::string_view path, const google::protobuf::MessageLite& request,
              google::protobuf::MessageLite* reply = nullptr);

 private:
  Member(const Options& options, std::unique_ptr<PortClaim> ports);

  net::EventLoop* const loop_;
  const std::string log_path_;
  const std::unique_ptr<PortClaim> ports_;
  std::unique_ptr<Child> process_;
  net::AsioChannel channel_;
  net::Metadata login_;
};

}  // namespace keel::jepsen::explore
