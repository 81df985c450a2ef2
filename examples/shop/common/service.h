// The frame of every service: routes, login, /livez, /readyz, /metrics, its registration, calls to
// other services, and graceful shutdown. A process has one Service.
//
// The balancer repeats a request at another instance if it gets no reply, so every handler must be
// idempotent.
#pragma once

#include <functional>
#include <map>
#include <memory>
#include <optional>
#include <string>
#include <vector>

#include "examples/shop/common/connection.h"
#include "examples/shop/common/http.h"
#include "examples/shop/common/tasks.h"
#include "examples/shop/common/tokens.h"

namespace shop {

// Returns the number of characters in UTF-8 text.
[[nodiscard]] int64_t LengthOf(const std::string& text);

// The methods throw an Error with status 400 if the request is malformed.
struct Request {
  // Return fields of the body.
  [[nodiscard]] std::string Text(const std::string& field, int64_t length_max) const;
  [[nodiscard]] int64_t Number(const std::string& field, int64_t max) const;
  // Returns a parameter of the query, or an empty string. Its value must be a name (IsName).
  [[nodiscard]] std::string Parameter(const std::string& name) const;
  // The client chooses this key, and repeats it when it repeats the request.
  [[nodiscard]] std::string IdempotencyKey() const;
  // Makes the query list newest first. The parameter `after` asks for the next page.
  [[nodiscard]] keel::Query<keel::Untyped> PageOf(const keel::Query<keel::Untyped>& query) const;

  RequestContext context;
  HttpRequest http;
  std::string id;  // the part of the path that the route has as *
  Json body;
  Claims user;  // empty if the route is for anyone
};

// These two return {"items": [...], "next": TEXT}, where the text is for the parameter `after`.
[[nodiscard]] Json ToPage(const keel::Result<keel::RowPage<Json>>& page);
Async<Json> ListNewestFirst(const Request& request, Transaction& txn, std::string prefix);

enum class Access : uint8_t { kAnyone, kCustomer, kClerk };

class Service {
 public:
  // The service commits the transaction before it sends the reply. After a conflict with another
  // transaction, it runs the handler again.
  using Handler = std::function<Async<Json>(const Request&, Transaction&)>;

  // Parses the flags.
  Service(std::string name, int argc, char** argv);

  // `pattern` is a method and a path, such as "GET /api/orders/*".
  void Route(std::string pattern, Access access, Handler handler);
  // Runs the tasks of one queue. Call it before Run; it waits until Keel has answered.
  void Work(const Queue& queue, TaskHandler handler);
  // Serves until SIGTERM or SIGINT, finishes the work that has begun, and ends the process.
  [[noreturn]] void Run();

  // Follows the instances of these services. Call it before Run; it waits until Keel has answered.
  void Resolve(const std::vector<std::string>& services);
  [[nodiscard]] const std::map<std::string, keel::Resolver>& resolvers() const {
    return resolvers_;
  }
  // Posts to an instance of a resolved service, and tries others while the retry budget lasts.
  Async<Json> Call(RequestContext context, std::string service, std::string path, Json body);

 private:
  struct Endpoint {
    std::string pattern;
    Access access;
    Handler handler;
  };

  Async<HttpReply> Handle(HttpRequest http);
  Async<Json> Dispatch(Request& request, std::string& route);
  Async<> CheckKeel();
  Async<> Stop();
  [[nodiscard]] bool IsReady() const;

  const std::string name_;
  std::vector<Endpoint> endpoints_;
  std::unique_ptr<HttpServer> server_;
  std::optional<keel::Registration> registration_;
  std::map<std::string, keel::Resolver> resolvers_;
  boost::asio::cancellation_signal stop_tasks_;
  std::chrono::steady_clock::time_point ready_until_;
  bool is_stopping_ = false;
  bool is_working_ = false;
  double retry_budget_ = 0;
};

}  // namespace shop
