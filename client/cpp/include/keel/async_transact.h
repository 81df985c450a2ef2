// Transact() of keel/transaction.h for Asio's coroutines.
//
//   Result<int> left = co_await AsyncTransact(kv, [](Transaction& txn) -> awaitable<Result<int>> {
//     Result<std::optional<int>> stock = co_await txn.Get<int>("stock", use_awaitable);
//     if (!stock.ok()) co_return stock.status();
//     txn.Put("stock", stock->value_or(0) / 2);
//     co_return stock->value_or(0) / 2;
//   });
//
// The function runs on the caller's executor. Because of the bug in g++ 12 that keel/async.h
// describes, give a name to ListOptions, and to a lambda that captures by value, before co_await.
#pragma once

#include <boost/asio/awaitable.hpp>
#include <boost/asio/redirect_error.hpp>
#include <boost/asio/steady_timer.hpp>
#include <boost/asio/this_coro.hpp>
#include <boost/asio/use_awaitable.hpp>
#include <type_traits>
#include <utility>

#include "keel/asio.h"
#include "keel/transaction.h"

namespace keel::client {

namespace internal {

template <class Answer, class Function>
boost::asio::awaitable<Answer> RunAndCommit(Transaction* txn, Function* function) {
  using Returned = typename std::invoke_result_t<Function&, Transaction&>::value_type;
  if constexpr (std::is_void_v<Returned>) {
    co_await (*function)(*txn);
    co_return co_await txn->Commit(boost::asio::use_awaitable);
  } else {
    Returned returned = co_await (*function)(*txn);
    Answer result = std::move(returned);
    if (result.ok()) {
      Status committed = co_await txn->Commit(boost::asio::use_awaitable);
      if (!committed.ok()) co_return Answer(std::move(committed));
    }
    co_return std::move(result);
  }
}

template <class Answer, class Function>
boost::asio::awaitable<Answer> RepeatUntilCommitted(Kv kv, Function function) {
  Transaction txn(std::move(kv));
  while (true) {
    try {
      Answer result = co_await RunAndCommit<Answer>(&txn, &function);
      if (!txn.has_conflict()) co_return std::move(result);
    } catch (...) {
      // The function may have turned the error of a conflict into an exception.
      if (!txn.has_conflict()) throw;
    }
    const Result<Milliseconds> pause = txn.Restart();
    if (!pause.ok()) co_return Answer(pause.status());
    const auto executor = co_await boost::asio::this_coro::executor;
    boost::asio::steady_timer timer(executor, *pause);
    boost::system::error_code cancelled;
    co_await timer.async_wait(boost::asio::redirect_error(boost::asio::use_awaitable, cancelled));
    if (cancelled) co_return Answer(Cancelled("the operation was cancelled"));
  }
}

}  // namespace internal

// `function(txn)` returns an awaitable of nothing, a Status, a T or a Result<T>. AsyncTransact()
// returns an awaitable of a Status or a Result<T>, as Transact() would.
template <class Function>
auto AsyncTransact(Kv kv, Function function) {
  using Returned = typename std::invoke_result_t<Function&, Transaction&>::value_type;
  using Answer = typename internal::TransactResultOf<Returned>::Type;
  return internal::RepeatUntilCommitted<Answer>(std::move(kv), std::move(function));
}

}  // namespace keel::client
