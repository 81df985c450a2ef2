// Queries many endpoints in parallel, and returns the results in the order of the endpoints.
#pragma once

#include <string>
#include <thread>
#include <vector>

namespace keel::ctl {

// Runs ask(endpoint) on one thread per endpoint, and returns the results.
template <class Ask>
auto QueryEach(const std::vector<std::string>& endpoints, const Ask& ask) {
  using Answer = decltype(ask(endpoints.front()));
  std::vector<Answer> answers(endpoints.size());
  std::vector<std::thread> threads;
  threads.reserve(endpoints.size());
  for (size_t i = 0; i < endpoints.size(); ++i) {
    threads.emplace_back([&ask, &answers, &endpoints, i] { answers[i] = ask(endpoints[i]); });
  }
  for (std::thread& thread : threads) thread.join();
  return answers;
}

}  // namespace keel::ctl
