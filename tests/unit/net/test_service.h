// A service with every kind of call, whose messages are raw bytes. The tests and the Python client
// use it. Like a real service it stops writing when a queue is full.
//
//   /keel.test.Echo/Unary    returns the request
//   /keel.test.Echo/Fail     fails; the first byte of the request is the code, the rest the message
//   /keel.test.Echo/Never    never replies
//   /keel.test.Echo/Fields   returns the request, and its metadata as trailers
//   /keel.test.Echo/Count    takes "<messages> <bytes each>" and sends numbered messages
//   /keel.test.Echo/Upload   takes any messages, and returns "<messages> <bytes>" at the end
//   /keel.test.Echo/Chat     returns each message at once
#pragma once

#include <cstdint>

#include "net/rpc/http.h"
#include "net/rpc/method_table.h"

namespace keel::net {

// Records the calls of the test service. Used on one executor.
struct TestServiceLog {
  uint64_t unary = 0;
  uint64_t cancelled = 0;
  // The number of handlers that exist.
  uint64_t open = 0;
  // Calls of the method Never, which a test may reply to.
  std::vector<ServerCall> waiting;
  uint64_t writes_refused = 0;
};

// `log` must outlive the table.
void AddTestService(MethodTable* table, TestServiceLog* log);
// Adds GET /health, GET /large and POST /echo.
void AddTestPages(HttpTable* table);

}  // namespace keel::net
