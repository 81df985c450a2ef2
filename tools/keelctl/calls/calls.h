// Calls etcd's API with Protobuf messages, through libkeel.
//
// libkeel logs in, chooses a member, uses it until it fails, and repeats a request only if the
// first one was not sent. A call ends within the command's timeout, or with CANCELLED when the user
// interrupts the command. Any thread may call this, except libkeel's own.
#pragma once

#include <google/protobuf/message.h>

#include <cstdint>
#include <functional>
#include <memory>
#include <optional>
#include <string>
#include <string_view>
#include <thread>
#include <utility>
#include <vector>

#include "base/result.h"
#include "keel/client.h"
#include "net/io/tcp.h"

namespace keel {
class RawStream;
}  // namespace keel

namespace keel::ctl {

struct CallsOptions {
  std::vector<std::string> endpoints;
  uint64_t dial_timeout_us = 2'000'000;
  // How long a connection with calls may be silent before the client sends a ping.
  uint64_t keepalive_us = 10'000'000;
  uint64_t keepalive_timeout_us = 6'000'000;
  uint64_t command_timeout_us = 5'000'000;
  // For endpoints with https://, and, if it is set, for those without a scheme.
  std::optional<keel::TlsOptions> tls;
  std::string user;
  std::string password;
  // Keel's own transactions go through a session, so they are repeated after a failure.
  bool exactly_once = false;
  bool avoid_fenced = true;  // see keel::Options
  std::string note;          // for the history
};

inline constexpr std::string_view kBadEndpoint = "BadEndpoint";

// Parses "host:port", with or without a scheme. An endpoint without a scheme uses TLS if
// `default_tls` is set. A failure has the reason kBadEndpoint.
[[nodiscard]] Result<net::Address> ParseEndpoint(
    const std::string& endpoint, net::Address::Tls default_tls = net::Address::Tls::kOff);
[[nodiscard]] keel::Options ToClientOptions(const CallsOptions& options);
// Unlike the client of Calls, this one has a session, so it repeats a write after a failure.
[[nodiscard]] std::unique_ptr<keel::Client> MakeClientWithSession(const CallsOptions& options);

struct Limits {
  // Replaces the command's timeout; 0 means no timeout.
  std::optional<uint64_t> timeout_us;
  // The call continues after the user has interrupted the command. Calls that clean up need this.
  bool uninterruptible = false;
  // The request may be executed twice, so it is repeated at another member after a failure.
  bool is_idempotent = false;
  // The request is a transaction that only reads. It is repeated too, and has no unknown outcome.
  bool is_read = false;
};

class Calls {
 public:
  explicit Calls(CallsOptions options);
  ~Calls();

  // Replaces the client. Requires that no call, stream or watcher of it is open.
  void SetEndpoints(std::vector<std::string> endpoints);
  Calls(const Calls&) = delete;
  Calls& operator=(const Calls&) = delete;

  using Message = google::protobuf::Message;
  using Metadata = std::vector<std::pair<std::string, std::string>>;

  // Calls any member. `method` is "/package.Service/Method".
  template <class Answer>
  Result<Answer> Any(std::string_view method, const Message& request, const Limits& limits = {}) {
    return At<Answer>("", method, request, limits);
  }
  // Calls the member at `endpoint`.
  template <class Answer>
  Result<Answer> At(const std::string& endpoint, std::string_view method, const Message& request,
                    const Limits& limits = {}) {
    Answer answer;
    KEEL_RETURN_IF_ERROR(Call(endpoint, method, request, &answer, limits));
    return answer;
  }
  // Returns at once; `done` runs on libkeel's thread and must not block. If `endpoint` is empty,
  // any member may reply.
  void Start(const std::string& endpoint, std::string_view method, std::string request,
             const Limits& limits, std::function<void(Result<std::string>)> done);
  // Opens a stream to any member.
  [[nodiscard]] Result<std::unique_ptr<keel::RawStream>> Open(std::string_view method,
                                                              const Metadata& metadata = {});

  // Fails if an endpoint or a TLS file is invalid. Commands that ask all members call it first, so
  // that such a mistake does not look like an outage.
  [[nodiscard]] Status CheckSettings() const;
  // Waits until a member knows a leader. Commands that run without a timeout call it first, so that
  // they fail if the cluster is down.
  [[nodiscard]] Status AwaitLeader();
  [[nodiscard]] const keel::Client& client() const { return *client_; }

  [[nodiscard]] const CallsOptions& options() const { return options_; }

 private:
  Status Call(const std::string& endpoint, std::string_view method, const Message& request,
              Message* answer, const Limits& limits);
  [[nodiscard]] Result<std::string> Await(const std::string& endpoint, std::string_view method,
                                          const Message& request, const Limits& limits);

  CallsOptions options_;
  std::unique_ptr<keel::Client> client_;
};

enum class ReadOutcome : uint8_t { kMessage, kEnded, kTimeout, kInterrupted };
// Waits for the stream's next message; a timeout of 0 waits for ever.
[[nodiscard]] ReadOutcome ReadNext(keel::RawStream* stream, google::protobuf::MessageLite* message,
                                   uint64_t timeout_us = 0);

// Returns the message for a failure on one line, in etcdctl's wording.
[[nodiscard]] std::string DescribeFailure(const Status& status);
// Returns the failure with `context` in front of DescribeFailure(), and with the same details.
[[nodiscard]] Status DescribeWithContext(const Status& status, const std::string& context);
// Returns whether the failed request never reached a server.
[[nodiscard]] bool NeverSent(const Status& status);

// Runs query(endpoint) on one thread per endpoint, and returns the results.
template <class Query>
auto QueryEach(const std::vector<std::string>& endpoints, const Query& query) {
  using Answer = decltype(query(endpoints.front()));
  std::vector<Answer> answers(endpoints.size());
  std::vector<std::thread> threads;
  threads.reserve(endpoints.size());
  for (size_t i = 0; i < endpoints.size(); ++i) {
    threads.emplace_back([&query, &answers, &endpoints, i] { answers[i] = query(endpoints[i]); });
  }
  for (std::thread& thread : threads) thread.join();
  return answers;
}

}  // namespace keel::ctl
