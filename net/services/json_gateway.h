// Offers the methods of a MethodTable as HTTP requests with JSON, as etcd's gateway does.
//
// Works from the descriptors that are linked into the program: a method whose .proto gives it an
// http_path (api/keel/http.proto) is served, without any code of its own. A request is a POST whose
// body is the request message. Its response is the response message, or for a stream one
// {"result": ...} per line. Bytes are base64, 64-bit numbers are strings, and fields that are not
// set are left out. A failure has the HTTP status that belongs to gRPC's code, and a body with
// "error", "message" and "code".
//
// The gateway is a transport, so handlers cannot tell its calls from others. It queues no message
// of a stream, and all memory of a call counts as that of its HTTP connection. A token comes in the
// header Authorization. Belongs to the transport's executor; destroyed before the handlers and the
// servers that it was added to.
#pragma once

#include <functional>
#include <memory>

#include "base/executor.h"
#include "base/once_callback.h"
#include "net/lifetime_token.h"
#include "net/rpc/call_counts.h"
#include "net/rpc/http.h"
#include "net/rpc/method_table.h"
#include "net/size_limit.h"

namespace keel::net {

class JsonGateway {
 public:
  // Decides, now or later, whether a request is parsed. A tiny one costs little.
  using CheckLogin =
      std::function<void(const CallContext&, bool is_tiny, OnceCallback<Status> done)>;
  struct Options {
    const MethodTable* methods = nullptr;
    Executor* executor = nullptr;
    Executor* pool = nullptr;  // converts large messages, which takes long
    CheckLogin check_login;
    SizeLimit message_bytes_max = 2 * 1024 * 1024;
    CallCounts* counts = nullptr;  // may be null
  };
  explicit JsonGateway(const Options& options);
  JsonGateway(const JsonGateway&) = delete;
  JsonGateway& operator=(const JsonGateway&) = delete;
  ~JsonGateway();

  void AddTo(HttpTable* pages);

 private:
  class Core;
  const std::unique_ptr<Core> core_;
  LifetimeToken alive_;
};

}  // namespace keel::net
