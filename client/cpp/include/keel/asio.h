// Lets every operation take an Asio completion token (keel/async.h).
//
// Only this header and keel/async_transact.h include Asio. They use the program's own version of
// it, which may differ from the private one inside libkeel.
#pragma once

#include <boost/asio/associated_cancellation_slot.hpp>
#include <boost/asio/associated_executor.hpp>
#include <boost/asio/async_result.hpp>
#include <boost/asio/dispatch.hpp>
#include <boost/asio/execution/outstanding_work.hpp>
#include <boost/asio/prefer.hpp>
#include <boost/asio/system_executor.hpp>
#include <memory>
#include <optional>
#include <type_traits>
#include <utility>

#include "keel/async.h"

namespace keel::client::internal {

// Calls an Asio handler on the handler's associated executor.
template <class Answer, class Handler>
class OnItsExecutor {
 public:
  using Executor = boost::asio::associated_executor_t<Handler>;

  explicit OnItsExecutor(Handler handler)
      : handler_(std::move(handler)),
        executor_(Track(boost::asio::get_associated_executor(handler_))) {}

  void operator()(Answer answer) {
    if constexpr (std::is_same_v<Executor, boost::asio::system_executor>) {
      Finish(std::move(handler_), std::move(answer));
    } else {
      auto executor = std::move(executor_);
      boost::asio::dispatch(executor,
                            [handler = std::move(handler_), answer = std::move(answer)]() mutable {
                              Finish(std::move(handler), std::move(answer));
                            });
    }
  }

 private:
  static auto Track(const Executor& executor) {
    return boost::asio::prefer(executor, boost::asio::execution::outstanding_work.tracked);
  }
  static void Finish(Handler handler, Answer answer) {
    auto slot = boost::asio::get_associated_cancellation_slot(handler);
    if (slot.is_connected()) slot.clear();
    std::move(handler)(std::move(answer));
  }

  Handler handler_;
  decltype(Track(std::declval<const Executor&>())) executor_;
};

template <class Answer>
struct AsioInitiator {
  template <class Start, class Token>
  static auto Initiate(Start start, Token&& token) {
    return boost::asio::async_initiate<Token, void(Answer)>(
        [](auto handler, Start begin) {
          using Handler = std::decay_t<decltype(handler)>;
          auto slot = boost::asio::get_associated_cancellation_slot(handler);
          if (!slot.is_connected()) {
            begin(Done<Answer>(OnItsExecutor<Answer, Handler>(std::move(handler))));
            return;
          }
          // The operation may end before `running` is set; cancelling it is then a no-op.
          auto running = std::make_shared<std::optional<Operation>>();
          slot.assign([running](boost::asio::cancellation_type /*type*/) {
            if (running->has_value()) (*running)->Cancel();
          });
          *running = begin(Done<Answer>(OnItsExecutor<Answer, Handler>(std::move(handler))));
        },
        token, std::move(start));
  }
};

}  // namespace keel::client::internal
