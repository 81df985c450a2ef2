// The shop's connection to Keel. An awaited call throws its error as a keel::Error, which
// ends the request with status 503.
#pragma once

#include <keel/keel.h>

#include <functional>
#include <optional>
#include <string>
#include <utility>

#include "examples/shop/common/basics.h"

namespace shop {

using keel::Table;
using keel::Transaction;

// The options that the flags describe, and the one client of this process.
[[nodiscard]] keel::Options KeelOptions();
[[nodiscard]] const keel::Client& Keel();
[[nodiscard]] Duration RequestTimeout();
// The home cluster, with the time that is left to the context.
[[nodiscard]] keel::Kv Home(const RequestContext& context);

[[noreturn]] void RefuseToStart(const std::string& reason);
// Repeats the call until Keel has answered it, and refuses to start if that answer is final.
void RepeatAtStart(const std::string& name, const std::function<keel::Status()>& call);
// Creates a table or a queue unless it exists. The service that owns it does so at each start.
template <class TableOrQueue, class... Settings>
void CreateAtStart(const TableOrQueue& table, Settings... settings) {
  RepeatAtStart("create a table", [&] { return table.Create(Keel(), settings...); });
}

// Calls Transact(), counts the conflicts, and throws if it fails.
Async<> RunTransaction(keel::Kv kv, std::function<Async<>(Transaction&)> work);

// Calls `on_change` for each change below the prefix, for as long as the process runs. It passes an
// event with an empty key at first, and whenever changes may have been missed.
void Watch(std::string prefix, std::function<void(const keel::Event&)> on_change);

// Throws an Error with status 404 if the row is missing. `what` is a name such as "order".
template <class T>
T Require(std::optional<T> row, const std::string& what) {
  if (!row) throw Error(404, "not_found", "there is no such " + what);
  return std::move(*row);
}

}  // namespace shop
