// The vocabulary of all services: coroutines, JSON, errors, time, logs and metrics.
//
// A service runs all of its code on one thread, so nothing here needs a lock.
//
// g++ 12 miscompiles a braced struct inside a co_await expression. libkeel refuses one where it is
// unsafe; for its own coroutines, the shop gives such a value a name first.
#pragma once

#include <keel/asio.h>
#include <keel/json.h>

#include <boost/asio/awaitable.hpp>
#include <boost/asio/io_context.hpp>
#include <boost/asio/use_awaitable.hpp>
#include <chrono>
#include <cstdint>
#include <functional>
#include <nlohmann/json.hpp>
#include <stdexcept>
#include <string>
#include <string_view>

namespace shop {

using namespace std::chrono_literals;
using boost::asio::as_tuple;
using boost::asio::use_awaitable;
using Json = nlohmann::json;
using Duration = std::chrono::milliseconds;
template <class T = void>
using Async = boost::asio::awaitable<T>;

// Ends a request with an HTTP status. The page translates `code`.
struct Error : std::runtime_error {
  Error(int http_status, std::string error_code, const std::string& message)
      : std::runtime_error(message), status(http_status), code(std::move(error_code)) {}
  int status;
  std::string code;
};

// Follows a request through all services and tasks that work on it.
struct RequestContext {
  RequestContext(std::string id, Duration timeout)
      : request_id(std::move(id)), deadline(std::chrono::steady_clock::now() + timeout) {}
  // Throws if the deadline has passed.
  [[nodiscard]] Duration TimeLeft() const;

  std::string request_id;
  std::chrono::steady_clock::time_point deadline;
};

// Adds one to a counter for as long as it exists.
class Counted {
 public:
  explicit Counted(int* counter) : counter_(counter) { ++*counter_; }
  Counted(const Counted&) = delete;
  Counted& operator=(const Counted&) = delete;
  ~Counted() { --*counter_; }

 private:
  int* const counter_;
};

[[nodiscard]] boost::asio::io_context& EventLoop();
// Runs a coroutine in the background, and logs its failure.
void Spawn(Async<> work);
// Runs `work` again and again. After a failure it logs the reason and waits a moment.
void Repeat(std::string name, std::function<Async<>()> work);
Async<> Sleep(Duration duration);

// Milliseconds since 1970.
[[nodiscard]] int64_t NowMs();
// Returns the time as text that sorts as the number does.
[[nodiscard]] std::string SortableTime(int64_t time_ms);
[[nodiscard]] std::string RandomHex(size_t size_bytes);
// Returns a unique id. Later ids sort after earlier ones.
[[nodiscard]] std::string NewId();
// Returns whether the text may be a part of a key or a path: 1 to 64 of a-z, 0-9, '-' and '_'.
[[nodiscard]] bool IsName(std::string_view text);

// Writes one line of JSON to standard output.
void Log(std::string_view event, Json fields);

// `series` is a name with its labels, as Prometheus writes them: shop_tasks_total{queue="mail"}.
[[nodiscard]] double& Metric(const std::string& series);
[[nodiscard]] std::string MetricsPage();

}  // namespace shop
