// Offers the methods of a MethodTable as plain HTTP requests, in two forms.
//
// JSON follows etcd's gateway (json_messages.h). A method whose .proto gives it an http_path
// (api/keel/http.proto) is served there, without any code of its own. A token comes in the header
// Authorization. The Connect protocol (connect_messages.h) serves every method at its gRPC path,
// with Protobuf bodies, and with the metadata and the client certificate that gRPC would pass. In
// both forms, a stream begins when all its requests have arrived.
//
// The gateway is a transport, so handlers cannot tell its calls from others. It queues no message
// of a stream, and all memory of a call counts as that of its HTTP connection. Belongs to the
// transport's executor; destroyed before the handlers and the servers that it was added to.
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

class HttpGateway {
 public:
  // Decides, now or later, whether a JSON request is parsed. A tiny one costs little.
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
  explicit HttpGateway(const Options& options);
  HttpGateway(const HttpGateway&) = delete;
  HttpGateway& operator=(const HttpGateway&) = delete;
  ~HttpGateway();

  enum class Form : uint8_t { kJson, kConnect };
  void AddTo(HttpTable* pages, Form form);

 private:
  class Core;
  const std::unique_ptr<Core> core_;
  LifetimeToken alive_;
};

}  // namespace keel::net
