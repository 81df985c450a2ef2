#include "net/io/signals.h"

#include <pthread.h>
#include <signal.h>

#include <boost/asio/io_context.hpp>
#include <boost/asio/signal_set.hpp>
#include <memory>
#include <thread>
#include <utility>

namespace keel::net {

namespace {

struct SignalWatcher {
  void Wait() {
    signals.async_wait([this](const boost::system::error_code& error, int number) {
      if (error) return;
      on_signal(number);
      Wait();
    });
  }

  boost::asio::io_context context;
  boost::asio::signal_set signals{context};
  std::function<void(int)> on_signal;
};

}  // namespace

void WatchSignals(const std::vector<int>& numbers, std::function<void(int)> on_signal) {
  sigset_t mask;
  ::sigemptyset(&mask);
  for (const int number : numbers) ::sigaddset(&mask, number);
  ::pthread_sigmask(SIG_BLOCK, &mask, nullptr);
  auto watcher = std::make_unique<SignalWatcher>();
  watcher->on_signal = std::move(on_signal);
  for (const int number : numbers) watcher->signals.add(number);
  watcher->Wait();
  std::thread thread([watcher = std::move(watcher), mask] {
    ::pthread_sigmask(SIG_UNBLOCK, &mask, nullptr);
    watcher->context.run();
  });
  ::pthread_setname_np(thread.native_handle(), "keel-signals");
  thread.detach();
}

}  // namespace keel::net
