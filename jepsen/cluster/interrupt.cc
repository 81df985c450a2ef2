#include "jepsen/cluster/interrupt.h"

#include <csignal>
#include <memory>

#include "net/io/signals.h"

namespace keel::jepsen {

Interrupt::Interrupt() {
  ::signal(SIGPIPE, SIG_IGN);
  auto promise = std::make_shared<std::promise<void>>();
  first_signal_ = promise->get_future();
  net::WatchSignals({SIGINT, SIGTERM, SIGHUP}, [promise](int /*number*/) mutable {
    if (promise != nullptr) promise->set_value();
    promise = nullptr;
  });
}

bool Interrupt::Sleep(std::chrono::milliseconds time) {
  has_come_ = first_signal_.wait_for(time) == std::future_status::ready;
  return !has_come_;
}

}  // namespace keel::jepsen
