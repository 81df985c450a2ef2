// Calls any method of any service by its path and its Protobuf messages.
//
// It is for this tree's own programs, because the installed library has its Protobuf messages to
// itself. The client's connection pool, retries, deadlines and credentials apply; its prefix does
// not.
#pragma once

#include <google/protobuf/message_lite.h>

#include <functional>
#include <memory>
#include <optional>
#include <string>
#include <utility>
#include <vector>

#include "base/executor.h"
#include "keel/async.h"
#include "keel/client.h"
#include "net/rpc/channel.h"

namespace keel {

// When the client may repeat a failed call. If a failed call may have taken effect, its error says
// so (IsOutcomeUnknown), except for kRead.
enum class Retry : uint8_t {
  // The client retries only if the call was not sent. The call fails at once if the client cannot
  // reach any member.
  kUnsent,
  // The client retries only if the server certainly did not execute the call.
  kSafe,
  // The client retries whenever that may help. Use it for writes that do no harm when they are
  // executed twice.
  kIdempotent,
  // The client retries whenever that may help. The call is a command of the client's session, so
  // the cluster executes it once.
  kOnce,
  // The client retries whenever that may help. Use it for reads.
  kRead,
};

struct RawOptions {
  Target target;
  Retry retry = Retry::kSafe;
  // Replaces Options::timeout; 0: none.
  std::optional<Milliseconds> timeout;
  std::vector<std::pair<std::string, std::string>> metadata;
};

// Wraps or replaces the channel that carries the calls to `endpoint`. The returned channel runs on
// `executor`, which belongs to the client. So that it sees each call, this sets `single_calls`.
using ChannelWrapper = std::function<std::unique_ptr<net::Channel>(
    const std::string& endpoint, Executor* executor, std::unique_ptr<net::Channel> tcp)>;
void WrapChannels(Options* options, ChannelWrapper wrap);

namespace internal {
struct TestHooks {
  ChannelWrapper wrap_channel;
};

// The error of a call whose response cannot be parsed. The server may have executed the call.
[[nodiscard]] Status UnreadableResponse(Retry retry);
}  // namespace internal

// Sends one serialized request; `done` gets the serialized response.
Operation StartRaw(const Client& client, const std::string& path, std::string request,
                   const RawOptions& options, Done<Result<std::string>> done);

// Waits for the response. `path` is "/package.Service/Method". `*response` is set if the Status is
// OK.
Status Call(const Client& client, const std::string& path,
            const google::protobuf::MessageLite& request, google::protobuf::MessageLite* response,
            const RawOptions& options = {});

// A streaming call whose reads and writes wait. The stream goes to one member and ends if that
// member fails; the caller must continue on another member itself, as Watcher and Lease do. The
// destructor cancels the call. One thread may read while another one writes, and any thread may
// call Cancel().
class RawStream {
 public:
  RawStream(const Kv& client, const std::string& path, const RawOptions& options = {});
  RawStream(const RawStream&) = delete;
  RawStream& operator=(const RawStream&) = delete;
  ~RawStream();

  // Waits while the server reads slowly. Returns false if the stream has ended; status() says why
  // once Read() has returned false too.
  [[nodiscard]] bool Write(const google::protobuf::MessageLite& message);
  // Tells the server that no more messages follow.
  void CloseWrites();
  // Waits for a message. Returns false if there are no more; status() then says how the stream
  // ended.
  [[nodiscard]] bool Read(google::protobuf::MessageLite* message);
  // Like Read(), but returns the serialized message.
  [[nodiscard]] bool ReadBytes(std::string* message);
  void Cancel();
  // Waits until Read() would return at once. Returns false after `timeout`.
  [[nodiscard]] bool WaitUntilReadable(Milliseconds timeout);
  // How the stream ended; valid after Read() has returned false.
  [[nodiscard]] Status status() const;

 private:
  struct State;
  const std::shared_ptr<State> state_;
};

}  // namespace keel
