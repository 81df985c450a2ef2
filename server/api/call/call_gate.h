// Takes every call through the same steps before its handler runs.
//
// A unary call is authorised, counted towards its rate limits, and admitted when there is room; at
// its end it goes to the audit log. A stream is authorised when it opens, and its handler accounts
// for the requests in it.
//
// Belongs to the client thread, on which the handlers run. The methods that the gate makes must not
// be called after Close.
#pragma once

#include <cstddef>
#include <functional>
#include <iterator>
#include <map>
#include <memory>
#include <optional>
#include <string>
#include <string_view>

#include "net/rpc/rpc.h"
#include "server/api/call/authoriser.h"
#include "server/api/call/context.h"
#include "server/api/call/read_queue.h"
#include "server/api/call/reply.h"
#include "server/api/call/stream_registry.h"
#include "server/api/limits/admission.h"

namespace keel::server_api {

class CallGate {
 public:
  // The gates of all client threads share this.
  struct Shared {
    AdmissionQueue::Group admission[std::size(kLaneNames)];
  };
  struct Environment {
    ContextPtr context;
    const Authoriser* authoriser = nullptr;
    ReadQueue* reads = nullptr;
    const StreamRegistry* streams = nullptr;
    Shared* shared = nullptr;
  };
  explicit CallGate(Environment environment);

  using UnaryHandler = std::function<void(google::protobuf::Message&, const Caller&, const Reply&)>;
  // `prototype` has the type of the request.
  [[nodiscard]] net::UnaryMethod Unary(MethodRules rules,
                                       const google::protobuf::Message& prototype,
                                       UnaryHandler handle);
  using MakeStream =
      std::function<std::unique_ptr<net::CallHandler>(net::ServerCall, const Caller&)>;
  [[nodiscard]] net::StreamingMethod Streaming(MethodRules rules, MakeStream make);
  // Tells the JSON gateway whether a request is worth parsing. Without a login only a tiny one can
  // be. This allows nothing: the method still authorises the call.
  void CheckLogin(const net::CallContext& details, bool is_tiny, OnceCallback<Status> done);

  [[nodiscard]] AdmissionQueue& admission(Lane lane) {
    return *admission_[static_cast<size_t>(lane)];
  }
  // Drops the calls that wait for their admission.
  void Close();

 private:
  // The result lives as long as this object.
  [[nodiscard]] const MethodInfo* FindMethod(std::string_view path);
  [[nodiscard]] Status AuthoriseStream(const MethodRules& rules, Caller* caller) const;

  const Environment environment_;
  std::optional<AdmissionQueue> admission_[std::size(kLaneNames)];
  std::map<std::string, MethodInfo, std::less<>> methods_;
};

}  // namespace keel::server_api
