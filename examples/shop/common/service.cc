#include "examples/shop/common/service.h"

#include <gflags/gflags.h>
#include <unistd.h>

#include <algorithm>
#include <boost/asio/bind_cancellation_slot.hpp>
#include <boost/asio/post.hpp>
#include <boost/asio/signal_set.hpp>
#include <cstdlib>
#include <thread>

DEFINE_string(host, "127.0.0.1", "IPv4 address at which the balancer reaches this instance.");
DEFINE_uint32(port, 0, "Port on which to listen; 0: any free port.");
DEFINE_int32(weight, 10, "This instance's share of the requests, from 1 to 256.");
DEFINE_uint32(lease_seconds, 3,
              "Time after which a silent instance loses its place and its tasks.");
DEFINE_validator(port, [](const char*, uint32_t port) { return port <= 65535; });
DEFINE_validator(weight, [](const char*, int32_t weight) { return weight >= 1 && weight <= 256; });

namespace shop {

namespace {

// After closing its registration, an instance serves this long, so that the balancer can react.
constexpr Duration kDrainTime = 1s;
constexpr Duration kShutdownTimeout = 30s;
constexpr int kRequestsInFlightMax = 1000;
constexpr uint64_t kPageSize = 20;
// Each call earns a fifth of a retry. So retries cannot multiply the load of a failing service.
constexpr double kRetriesPerCall = 0.2;
constexpr double kRetryBudgetMax = 10;
constexpr int kCallAttemptsMax = 3;

keel::Seconds LeaseTtl() { return keel::Seconds(std::max(FLAGS_lease_seconds, 1U)); }

Error BadRequest(const std::string& message) { return {400, "bad_request", message}; }

std::string HeaderOf(const HttpRequest& http, const std::string& name) {
  const auto found = http.headers.find(name);
  return found == http.headers.end() ? "" : found->second;
}

std::string FindParameter(const HttpRequest& http, const std::string& name) {
  std::string query = http.target;
  std::replace(query.begin(), query.end(), '?', '&');
  const size_t found = query.find("&" + name + "=");
  if (found == std::string::npos) return "";
  const size_t begin = found + name.size() + 2;
  return query.substr(begin, query.find('&', begin) - begin);
}

// Sets `id` to the part of the request line that the pattern has as *.
bool Matches(const std::string& pattern, const std::string& line, std::string* id) {
  const size_t star = pattern.find('*');
  if (star == std::string::npos) return pattern == line;
  if (line.size() < pattern.size() || !line.starts_with(pattern.substr(0, star)) ||
      !line.ends_with(pattern.substr(star + 1))) {
    return false;
  }
  *id = line.substr(star, line.size() - pattern.size() + 1);
  return IsName(*id);
}

Async<Claims> Authorize(const Request& request, Transaction& txn, Access access) {
  const std::string scheme = "Bearer ";
  const std::string header = HeaderOf(request.http, "authorization");
  if (!header.starts_with(scheme)) throw Error(401, "login_needed", "log in first");
  const Claims user = co_await VerifyToken(txn, header.substr(scheme.size()));
  if (access == Access::kClerk && user.role != "clerk") {
    throw Error(403, "clerks_only", "only a clerk may do this");
  }
  co_return user;
}

}  // namespace

int64_t LengthOf(const std::string& text) {
  return std::count_if(text.begin(), text.end(), [](char byte) { return (byte & 0xc0) != 0x80; });
}

std::string Request::Text(const std::string& field, int64_t length_max) const {
  const auto found = body.find(field);
  std::string text = found != body.end() && found->is_string() ? found->get<std::string>() : "";
  if (text.empty() || LengthOf(text) > length_max || text.find('\0') != std::string::npos) {
    throw BadRequest("'" + field + "' must be a text of 1 to " + std::to_string(length_max) +
                     " characters");
  }
  return text;
}

int64_t Request::Number(const std::string& field, int64_t max) const {
  const auto found = body.find(field);
  if (found == body.end() || !found->is_number_unsigned() ||
      found->get<uint64_t>() > static_cast<uint64_t>(max)) {
    throw BadRequest("'" + field + "' must be a whole number from 0 to " + std::to_string(max));
  }
  return *found;
}

std::string Request::Parameter(const std::string& name) const {
  std::string value = FindParameter(http, name);
  if (!value.empty() && !IsName(value)) throw BadRequest("the parameter '" + name + "' is invalid");
  return value;
}

std::string Request::IdempotencyKey() const {
  std::string key = HeaderOf(http, "idempotency-key");
  if (!IsName(key)) throw BadRequest("set the header Idempotency-Key to a new UUID in lower case");
  return key;
}

keel::Query<keel::Untyped> Request::PageOf(const keel::Query<keel::Untyped>& query) const {
  return query.Descending().Limit(kPageSize).After(FindParameter(http, "after"));
}

Json ToPage(const keel::Result<keel::RowPage<Json>>& page) {
  if (keel::ErrorKindOf(page.status()) == keel::ErrorKind::kInvalidArgument) {
    throw BadRequest("the parameter 'after' is invalid");
  }
  OrThrow(page.status());
  Json reply = {{"items", Json::array()}};
  for (const auto& row : page->rows) reply["items"].push_back(row.value);
  if (!page->cursor.empty()) reply["next"] = page->cursor;
  return reply;
}

Async<Json> ListNewestFirst(const Request& request, Transaction& txn, std::string prefix) {
  const auto rows = co_await txn.ListAfter<Json>(
      prefix, request.Parameter("after"), {.descending = true, .limit = kPageSize}, use_awaitable);
  Json reply = {{"items", Json::array()}};
  for (const auto& row : rows) reply["items"].push_back(row.value);
  if (rows.size() == kPageSize) reply["next"] = rows.back().id;
  co_return reply;
}

Service::Service(std::string name, int argc, char** argv)
    : name_(std::move(name)), retry_budget_(kRetryBudgetMax) {
  gflags::SetUsageMessage("the shop's " + name_ + " service; see docs/tutorial/shop.md");
  gflags::ParseCommandLineFlags(&argc, &argv, true);
  try {
    OrThrow(Keel().status());
    server_ = std::make_unique<HttpServer>(
        FLAGS_host, FLAGS_port, [this](HttpRequest http) { return Handle(std::move(http)); });
  } catch (const std::exception& error) {
    RefuseToStart(error.what());
  }
}

void Service::Route(std::string pattern, Access access, Handler handler) {
  endpoints_.push_back({std::move(pattern), access, std::move(handler)});
}

void Service::Work(const Queue& queue, TaskHandler handler) {
  CreateQueue(queue);
  is_working_ = true;
  const auto on_end = [this](const std::exception_ptr& /*failure*/) { is_working_ = false; };
  co_spawn(EventLoop(), RunTasks(queue, std::move(handler), LeaseTtl()),
           boost::asio::bind_cancellation_slot(stop_tasks_.slot(), on_end));
}

void Service::Run() {
  Log("started", {{"service", name_}, {"address", server_->address()}, {"pid", getpid()}});
  boost::asio::signal_set signals(EventLoop(), SIGTERM, SIGINT);
  signals.async_wait([this](boost::system::error_code, int) { Spawn(Stop()); });
  const keel::ServiceInstance instance{.address = server_->address(),
                                       .weight = FLAGS_weight,
                                       .labels = {{"pid", std::to_string(getpid())}}};
  auto registration = keel::Registration::Register(Keel(), name_, instance, {.ttl = LeaseTtl()});
  if (!registration.ok()) RefuseToStart(registration.status().ToString());
  registration_ = std::move(*registration);
  Repeat("check Keel", [this] { return CheckKeel(); });
  EventLoop().run();
  // All state is in Keel, so nothing has to be saved or closed.
  std::_Exit(0);
}

Async<HttpReply> Service::Handle(HttpRequest http) {
  if (http.target == "/livez") co_return HttpReply{200, "{}"};
  if (http.target == "/readyz") co_return HttpReply{IsReady() ? 200 : 503, "{}"};
  if (http.target == "/metrics") co_return HttpReply{200, MetricsPage(), "text/plain"};

  const auto began = std::chrono::steady_clock::now();
  const std::string given_id = HeaderOf(http, "x-request-id");
  const RequestContext context(IsName(given_id) ? given_id : RandomHex(8), RequestTimeout());
  Request request{.context = context, .http = std::move(http)};
  std::string route = "none";
  int status = 200;
  Json body;
  try {
    body = co_await Dispatch(request, route);
  } catch (const Error& error) {
    status = error.status;
    body = {{"code", error.code}, {"message", error.what()}};
  } catch (const keel::Error& error) {
    status = 503;
    body = {{"code", "unavailable"}, {"message", std::string("Keel: ") + error.what()}};
  } catch (const std::exception& error) {
    Log("failed", {{"request_id", context.request_id}, {"error", error.what()}});
    status = 500;
    body = {{"code", "internal"}, {"message", "the shop has a bug: see its log"}};
  }
  const std::chrono::duration<double> took = std::chrono::steady_clock::now() - began;
  ++Metric("shop_requests_total{route=\"" + route + "\",status=\"" + std::to_string(status) +
           "\"}");
  Metric("shop_request_seconds_total{route=\"" + route + "\"}") += took.count();
  Json line = {{"request_id", context.request_id},
               {"route", route},
               {"status", status},
               {"user", request.user.sub},
               {"took_ms", std::chrono::round<Duration>(took).count()}};
  if (status != 200) line["error"] = body["message"];
  Log("request", std::move(line));
  co_return HttpReply{status, body.dump(-1, ' ', false, Json::error_handler_t::replace)};
}

Async<Json> Service::Dispatch(Request& request, std::string& route) {
  const HttpRequest& http = request.http;
  const std::string line = http.method + " " + http.target.substr(0, http.target.find('?'));
  const auto endpoint = std::find_if(endpoints_.begin(), endpoints_.end(), [&](const auto& each) {
    return Matches(each.pattern, line, &request.id);
  });
  if (endpoint == endpoints_.end()) throw Error(404, "not_found", "there is no such route");
  route = endpoint->pattern;
  if (server_->busy() > kRequestsInFlightMax) {
    throw Error(503, "unavailable", "the service is overloaded: try again");
  }
  request.body = Json::parse(http.body.empty() ? "{}" : http.body, nullptr, false);
  if (!request.body.is_object()) throw BadRequest("the body must be a JSON object");

  Json reply;
  co_await RunTransaction(Home(request.context), [&](Transaction& txn) -> Async<> {
    if (endpoint->access != Access::kAnyone) {
      request.user = co_await Authorize(request, txn, endpoint->access);
    }
    reply = co_await endpoint->handler(request, txn);
  });
  co_return reply;
}

void Service::Resolve(const std::vector<std::string>& services) {
  for (const std::string& service : services) {
    RepeatAtStart("resolve " + service, [&] {
      auto resolver = keel::Resolver::Resolve(Keel(), service);
      if (resolver.ok()) resolvers_.emplace(service, std::move(*resolver));
      return resolver.status();
    });
  }
}

Async<Json> Service::Call(RequestContext context, std::string service, std::string path,
                          Json body) {
  const keel::Resolver& resolver = resolvers_.at(service);
  const HttpRequest request{.method = "POST",
                            .target = std::move(path),
                            .headers = {{"x-request-id", context.request_id}},
                            .body = body.dump()};
  retry_budget_ = std::min(retry_budget_ + kRetriesPerCall, kRetryBudgetMax);
  std::string address;
  for (int attempt = 0;; ++attempt) {
    std::optional<keel::ServiceInstance> picked = resolver.PickRoundRobin();
    // Other calls take turns too, so the next instance may be the one that has just failed.
    if (picked && picked->address == address) picked = resolver.PickRoundRobin();
    if (!picked) throw Error(503, "unavailable", "no instance of " + service + " runs");
    address = picked->address;
    const Duration timeout = std::min(context.TimeLeft(), RequestTimeout());
    try {
      const HttpReply reply = co_await Fetch(address, request, timeout);
      if (reply.status == 200) co_return Json::parse(reply.body);
      throw std::runtime_error(reply.body);
    } catch (const std::exception& error) {
      if (attempt + 1 == kCallAttemptsMax || retry_budget_ < 1) {
        throw Error(503, "unavailable", service + " at " + address + ": " + error.what());
      }
    }
    --retry_budget_;
    ++Metric("shop_retries_total");
  }
}

// An instance is ready while a majority of Keel's members answers its reads.
Async<> Service::CheckKeel() {
  co_await Keel().Get("services/" + name_ + "/", use_awaitable);
  ready_until_ = std::chrono::steady_clock::now() + LeaseTtl();
  co_await Sleep(Duration(LeaseTtl()) / 4);
}

bool Service::IsReady() const {
  return !is_stopping_ && std::chrono::steady_clock::now() < ready_until_;
}

Async<> Service::Stop() {
  is_stopping_ = true;
  const auto deadline = std::chrono::steady_clock::now() + kShutdownTimeout;
  stop_tasks_.emit(boost::asio::cancellation_type::terminal);
  // If Keel cannot be reached, this holds up the requests for two seconds, but they need Keel too.
  registration_->Close();
  co_await Sleep(kDrainTime);
  server_->Close();
  const auto unfinished = [this] { return server_->busy() + (is_working_ ? 1 : 0); };
  while (unfinished() > 0 && std::chrono::steady_clock::now() < deadline) {
    co_await Sleep(10ms);
  }
  Log("stopped", {{"unfinished", unfinished()}});
  EventLoop().stop();
}

}  // namespace shop
