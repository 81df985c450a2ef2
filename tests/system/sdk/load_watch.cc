#include <atomic>
#include <chrono>
#include <deque>
#include <future>
#include <iostream>
#include <thread>

#include "keel/kv.h"
#include "keel/watch.h"
#include "tests/system/sdk/load.h"

namespace keel {

namespace {

constexpr uint64_t kKeys = 100;
// After how many events the history is compacted, and how many revisions it keeps.
constexpr uint64_t kCompactEvery = 5'000;
constexpr uint64_t kCompactBehind = 100;

std::string KeyOf(uint64_t change) { return "key" + std::to_string(change % kKeys); }

// Checks the order and completeness of the events.
struct WatchChecker {
  uint64_t events = 0;
  uint64_t wrong = 0;
  Revision last;
  std::vector<uint64_t> versions = std::vector<uint64_t>(kKeys);

  void Take(const Event& event) {
    ++events;
    // Each put has a revision of its own, so revisions must increase.
    if (event.kv.mod_revision <= last) ++wrong;
    last = event.kv.mod_revision;
    // The versions of each key must increase by one, without gaps or duplicates.
    const uint64_t key = std::stoull(event.kv.key.substr(3));
    if (event.kv.version != ++versions.at(key)) ++wrong;
  }
};

Status PutAll(const Kv& kv, const LoadOptions& options) {
  std::deque<std::future<Status>> running;
  for (uint64_t i = 0; i < options.count || !running.empty();) {
    if (i == options.count || running.size() == options.in_flight) {
      KEEL_RETURN_IF_ERROR(running.front().get());
      running.pop_front();
      continue;
    }
    std::promise<Status> end;
    running.push_back(end.get_future());
    kv.StartPut({KeyOf(i), std::to_string(i)},
                [end = std::move(end)](const Result<PutResult>& put) mutable {
                  end.set_value(put.status());
                });
    ++i;
  }
  return {};
}

}  // namespace

bool LoadWatch(const LoadOptions& options) {
  const Options client_options{.endpoints = options.endpoints, .timeout = std::chrono::minutes(10)};
  const Client writing(client_options);
  const Client watching(client_options);
  const Kv kv = writing.WithPrefix("watch/");
  const Result<PutResult> begin = writing.Put("begin", "");
  if (!begin.ok()) return false;
  Watcher watcher(watching.WithPrefix("watch/"),
                  {.range = KeyRange::All(), .start = begin->header.revision.Next()});
  Status written;
  std::thread writer([&] { written = PutAll(kv, options); });
  WatchChecker checker;
  Status failure;
  uint64_t compactions = 0;
  while (checker.events < options.count) {
    Result<Optional<WatchBatch>> batch = watcher.NextFor(std::chrono::minutes(10));
    if (!batch.ok() || !batch->has_value()) {
      failure = batch.ok() ? DeadlineExceeded("no event for ten minutes") : batch.status();
      break;
    }
    const uint64_t before = checker.events / kCompactEvery;
    for (const Event& event : (*batch)->events) checker.Take(event);
    if (checker.events / kCompactEvery == before) continue;
    const Revision upto(checker.last.value() - std::min(checker.last.value() - 1, kCompactBehind));
    ++compactions;
    kv.StartCompact({.revision = upto}, [](const Result<CompactResult>& /*answer*/) {});
  }
  writer.join();
  // After the last change, no further event may arrive.
  Result<Optional<WatchBatch>> extra = watcher.NextFor(Milliseconds(200));
  if (extra.ok() && extra->has_value()) checker.wrong += (*extra)->events.size();
  std::cout << "watch: events=" << checker.events << " wrong=" << checker.wrong
            << " reconnects=" << watcher.reconnects() << " compactions=" << compactions
            << " written=" << written << " failure=" << failure << std::endl;
  return checker.events == options.count && checker.wrong == 0 && written.ok() && failure.ok();
}

}  // namespace keel
