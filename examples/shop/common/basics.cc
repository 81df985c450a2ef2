#include "examples/shop/common/basics.h"

#include <keel/table_row.h>
#include <openssl/rand.h>

#include <algorithm>
#include <boost/asio/co_spawn.hpp>
#include <boost/asio/steady_timer.hpp>
#include <iostream>
#include <map>
#include <utility>
#include <vector>

#include "base/bytes.h"
#include "base/check.h"

namespace shop {

namespace {

constexpr Duration kPauseAfterFailure = 250ms;

const std::map<std::string, std::string> kMetricHelp = {
    {"shop_cache_hits_total", "Reads of articles that the cache has served."},
    {"shop_cache_misses_total", "Reads of articles that the cache has passed to Keel."},
    {"shop_conflicts_total", "Transactions that ran again because their data had changed."},
    {"shop_dead_letters", "Tasks that have failed too often."},
    {"shop_instances", "Instances that are registered."},
    {"shop_orders_total", "Orders that were placed."},
    {"shop_request_seconds_total", "Time that requests have taken."},
    {"shop_requests_total", "Requests that were answered."},
    {"shop_retries_total", "Calls to another service that were repeated."},
    {"shop_tasks_total", "Attempts at tasks."}};

std::map<std::string, double>& AllMetrics() {
  static std::map<std::string, double> metrics;
  return metrics;
}

Async<> RunForever(std::string name, std::function<Async<>()> work) {
  while (true) {
    try {
      co_await work();
      continue;
    } catch (const std::exception& error) {
      Log("failed", {{"work", name}, {"error", error.what()}});
    }
    co_await Sleep(kPauseAfterFailure);
  }
}

}  // namespace

Duration RequestContext::TimeLeft() const {
  const auto left = std::chrono::floor<Duration>(deadline - std::chrono::steady_clock::now());
  if (left <= 0ms) throw Error(503, "unavailable", "the request took too long: try again");
  return left;
}

boost::asio::io_context& EventLoop() {
  static boost::asio::io_context loop;
  return loop;
}

void Spawn(Async<> work) {
  boost::asio::co_spawn(EventLoop(), std::move(work), [](const std::exception_ptr& failure) {
    try {
      if (failure) std::rethrow_exception(failure);
    } catch (const std::exception& error) {
      Log("failed", {{"error", error.what()}});
    }
  });
}

void Repeat(std::string name, std::function<Async<>()> work) {
  Spawn(RunForever(std::move(name), std::move(work)));
}

Async<> Sleep(Duration duration) {
  boost::asio::steady_timer timer(EventLoop(), duration);
  co_await timer.async_wait(use_awaitable);
}

int64_t NowMs() {
  return std::chrono::floor<Duration>(std::chrono::system_clock::now().time_since_epoch()).count();
}

std::string SortableTime(int64_t time_ms) {
  const std::string digits = std::to_string(time_ms);
  return std::string(13 - std::min<size_t>(13, digits.size()), '0') + digits;
}

std::string RandomHex(size_t size_bytes) {
  std::vector<unsigned char> bytes(size_bytes);
  KEEL_CHECK(RAND_bytes(bytes.data(), static_cast<int>(size_bytes)) == 1);
  return keel::Hex({reinterpret_cast<const char*>(bytes.data()), bytes.size()});
}

std::string NewId() { return SortableTime(NowMs()) + "-" + RandomHex(6); }

bool IsName(std::string_view text) {
  // A number that is padded to 20 digits would be a second name for the row of that number.
  return !text.empty() && text.size() <= 64 && keel::RowId(text).text() == text &&
         text.find_first_not_of("abcdefghijklmnopqrstuvwxyz0123456789-_") == std::string_view::npos;
}

void Log(std::string_view event, Json fields) {
  fields["time_ms"] = NowMs();
  fields["event"] = event;
  std::cout << fields.dump(-1, ' ', false, Json::error_handler_t::replace) << std::endl;
}

double& Metric(const std::string& series) { return AllMetrics()[series]; }

std::string MetricsPage() {
  std::string page;
  std::string previous;
  for (const auto& [series, value] : AllMetrics()) {
    const std::string name = series.substr(0, series.find('{'));
    if (name != std::exchange(previous, name)) {
      const auto help = kMetricHelp.find(name);
      if (help != kMetricHelp.end()) page += "# HELP " + name + " " + help->second + "\n";
      page += "# TYPE " + name + (name.ends_with("_total") ? " counter\n" : " gauge\n");
    }
    page += series + " " + std::to_string(value) + "\n";
  }
  return page;
}

}  // namespace shop
