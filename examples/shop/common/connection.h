// The shop's connection to Keel. libkeel returns its errors; here they become an Error with status
// 503, which ends the request.
#pragma once

#include <keel/keel.h>
#include <keel/table.h>

#include <functional>
#include <optional>
#include <string>
#include <utility>

#include "examples/shop/common/basics.h"

namespace shop {

namespace client = keel::client;
using client::Table;
using client::Transaction;

// The options that the flags describe, and the one client of this process.
[[nodiscard]] client::Options KeelOptions();
[[nodiscard]] const client::Client* Keel();
[[nodiscard]] Duration RequestTimeout();
// The home cluster, with the time that is left to the context.
[[nodiscard]] client::Kv Home(const RequestContext& context);

void ValueOrThrow(const keel::Status& status);
template <class T>
T ValueOrThrow(keel::Result<T> result) {
  ValueOrThrow(result.status());
  return std::move(*result);
}

// A completion token like use_awaitable, which passes the result through ValueOrThrow().
struct OrThrow {};
inline constexpr OrThrow kOrThrow;

inline const client::ListOptions kAllRows;

[[noreturn]] void RefuseToStart(const std::string& reason);
// Repeats the call until Keel has answered it, and refuses to start if that answer is final.
void RepeatAtStart(const std::string& name, const std::function<keel::Status()>& call);
// Creates a table or a queue unless it exists. The service that owns it does so at each start.
template <class TableOrQueue, class... Settings>
void CreateAtStart(const TableOrQueue& table, Settings... settings) {
  RepeatAtStart("create a table", [&] { return table.Create(client::Kv(Keel()), settings...); });
}

// Calls AsyncTransact(), counts the conflicts, and throws if it fails.
Async<> RunTransaction(client::Kv kv, std::function<Async<>(Transaction&)> work);

// Calls `on_change` for each change below the prefix, for as long as the process runs. It passes an
// event with an empty key at first, and whenever changes may have been missed.
void Watch(std::string prefix, std::function<void(const client::Event&)> on_change);

// Throws an Error with status 404 if the row is missing. `what` is a name such as "order".
template <class T>
T Require(std::optional<T> row, const std::string& what) {
  if (!row) throw Error(404, "not_found", "there is no such " + what);
  return std::move(*row);
}

}  // namespace shop

template <class Answer>
struct boost::asio::async_result<shop::OrThrow, void(Answer)> {
  using return_type = shop::Async<decltype(shop::ValueOrThrow(std::declval<Answer>()))>;

  template <class Initiation, class Start>
  static return_type initiate(Initiation initiation, shop::OrThrow /*token*/, Start start) {
    use_awaitable_t<> token;
    Answer answer = co_await async_initiate<use_awaitable_t<>, void(Answer)>(
        std::move(initiation), token, std::move(start));
    co_return shop::ValueOrThrow(std::move(answer));
  }
};
