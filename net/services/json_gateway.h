// Offers the methods of a MethodTable as HTTP requests with JSON, as etcd's gateway does.
//
// Works from the descriptors that are linked into the program: a method whose .proto gives it an
// http_path (api/keel/http.proto) is served, without any code of its own. A request is a POST whose
// body is the request message. Its response is the response message, or for a stream one
// {"result": ...} per line. Bytes are base64, 64-bit numbers are strings, and fields that are not
// set are left out. A failure has the HTTP status that belongs to gRPC's code, and a body with
// "error", "message" and "code".
//
// Each request becomes a call in memory, so handlers cannot tell it from others. A token comes in
// the header Authorization. Belongs to the transport's executor; destroyed before the handlers and
// the servers that it was added to.
#pragma once

#include <memory>

#include "base/clock.h"
#include "base/executor.h"
#include "net/rpc/call_counts.h"
#include "net/rpc/http.h"
#include "net/rpc/method_table.h"

namespace keel::net {

class JsonGateway {
 public:
  struct Options {
    const MethodTable* methods = nullptr;
    Executor* executor = nullptr;
    Executor* pool = nullptr;  // converts large messages, which takes long
    const Clock* clock = nullptr;
    size_t message_bytes_max = 2 * 1024 * 1024;
    CallCounts* counts = nullptr;  // may be null
  };
  explicit JsonGateway(const Options& options);
  JsonGateway(const JsonGateway&) = delete;
  JsonGateway& operator=(const JsonGateway&) = delete;
  ~JsonGateway();

  void AddTo(HttpTable* pages);

 private:
  class Core;
  const std::shared_ptr<Core> core_;
};

}  // namespace keel::net
