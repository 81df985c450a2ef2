// Watches a range of keys from a revision on: delivers every change exactly once and in order, even
// if the network or a member fails.
//
// A Watcher has one stream to some member. If the stream breaks, the watcher opens another one and
// continues after the last complete revision that it has delivered, without gaps or duplicates. All
// changes of one revision arrive in the same batch. For a slow reader, the watcher buffers a
// limited amount of data and then stops reading from the server. It never skips a change silently:
// if the next revision was compacted before it could be read, the watch ends with OUT_OF_RANGE, and
// compact_revision() returns the lowest revision that is left. A watch also ends after repeated
// failures that the network does not explain, such as a change larger than
// Options::message_bytes_max. After a restore it ends with ErrorKind::kClusterChanged.
//
//   Watcher watcher(client, {.range = KeyRange::Prefix("orders/"), .start = read_at.Next()});
//   for (const WatchBatch& batch : watcher) { ... }
//
// Next() waits or takes a completion token; only one Next() may run at a time. If `on_batch` is
// set, it gets the batches instead, on the I/O thread. The destructor ends the watch and waits
// until a running `on_batch` has returned; `on_batch` does not run afterwards. So the caller must
// not hold a mutex that `on_batch` takes. On the I/O thread the destructor does not wait, and
// `on_batch` itself may destroy the watcher.
#pragma once

#include <cstdint>
#include <functional>
#include <iterator>
#include <memory>
#include <optional>
#include <utility>
#include <vector>

#include "keel/async.h"
#include "keel/kv.h"
#include "keel/types.h"

namespace keel {

struct Event {
  enum class Kind : uint8_t { kPut, kDelete };
  Kind kind = Kind::kPut;
  // For a put: the key after the change; version 1 means that the put created it. For a delete: the
  // key, with the revision of the deletion as mod_revision.
  KeyValue kv;
  // The key before the change, if the request asked for it, the key existed, and that version has
  // not been compacted.
  std::optional<KeyValue> previous;

  [[nodiscard]] bool IsCreate() const { return kind == Kind::kPut && kv.version == 1; }
};

struct WatchBatch {
  Header header;
  // All changes of one or more revisions. Empty if nothing happened up to header.revision; such
  // batches arrive only with WatchRequest::progress.
  std::vector<Event> events;
};

struct WatchRequest {
  KeyRange range = {};
  Revision start = {};  // none: from when the server creates the watch; see WaitUntilCreated()
  bool puts = true;
  bool deletes = true;
  bool previous = false;
  // Also delivers, from time to time, batches without events that say how far an idle watch has
  // come.
  bool progress = false;
  // How often the watcher asks the server for its progress, so that a watch without events can
  // continue at a revision that is not compacted yet. 0: it waits for the server's own reports.
  Milliseconds progress_interval{10'000};
  // The cluster from which `start` was read, so that the watch also notices a restore between that
  // read and its own beginning. 0: the cluster that creates the watch.
  uint64_t cluster_id = 0;
};

class Watcher {
 public:
  using OnBatch = std::function<void(Result<WatchBatch>)>;

  // Starts the watch at once. `on_batch`, if given, is called with every batch and with the failure
  // that ends the watch. If it throws, the watch ends with that error.
  Watcher(const Kv& kv, WatchRequest request, OnBatch on_batch = {});
  Watcher(const Watcher&) = delete;
  Watcher& operator=(const Watcher&) = delete;
  ~Watcher();

  // Waits for the next batch. After a failure or Cancel() it always returns that failure. Must not
  // be called if `on_batch` is set.
  //
  // Cancelling the operation ends the watch, because whoever cancels, such as `Next() || timer`,
  // would drop a batch that arrives at that moment. For a timeout, use NextFor().
  Result<WatchBatch> Next();
  template <class Token>
  auto Next(Token&& token) & {
    return internal::Initiate<Result<WatchBatch>>(
        core(),
        [state = state_](Done<Result<WatchBatch>> done) {
          return StartNext(state, std::move(done));
        },
        std::forward<Token>(token), source());
  }
  // Like Next(), but returns nothing if no batch arrives within the timeout.
  using MaybeBatch = Result<Optional<WatchBatch>>;
  [[nodiscard]] MaybeBatch NextFor(Milliseconds timeout);
  template <class Token>
  auto NextFor(Milliseconds timeout, Token&& token) & {
    return internal::Initiate<MaybeBatch>(
        core(),
        [state = state_, timeout](Done<MaybeBatch> done) {
          return StartNextFor(state, timeout, std::move(done));
        },
        std::forward<Token>(token), source());
  }

  // Waits until the server has created the watch, or returns the error that prevents it. The watch
  // delivers every change that happens after that, even without a `start`.
  Status WaitUntilCreated(Milliseconds timeout);
  template <class Token>
  auto WaitUntilCreated(Milliseconds timeout, Token&& token) & {
    return internal::Initiate<Status>(
        core(),
        [state = state_, timeout](Done<Status> done) {
          return StartWait(state, timeout, std::move(done));
        },
        std::forward<Token>(token));
  }
  // Asks the server how far this watch has come. The reply arrives as a batch without events,
  // even if WatchRequest::progress is not set.
  void RequestProgress();
  // Ends the watch with CANCELLED.
  void Cancel();

  // All changes before this revision have arrived, but Next() may not have returned them yet. To
  // continue in a later watch, start after the last event that you have handled.
  [[nodiscard]] Revision arrived_before() const;
  // After OUT_OF_RANGE: the lowest revision at which a new watch can start.
  [[nodiscard]] Revision compact_revision() const;
  // The header of the reply with which the server ended the watch.
  [[nodiscard]] Header end_header() const;
  // How often the watcher has continued on a new stream.
  [[nodiscard]] uint64_t reconnects() const;

  // The iteration ends after Cancel(). If the watch ends for any other reason, it throws an Error.
  class Iterator {
   public:
    using iterator_concept = std::input_iterator_tag;
    using value_type = WatchBatch;
    using difference_type = std::ptrdiff_t;

    Iterator() = default;
    explicit Iterator(Watcher* watcher) : watcher_(watcher) { ++*this; }
    [[nodiscard]] const WatchBatch& operator*() const { return batch_; }
    [[nodiscard]] const WatchBatch* operator->() const { return &batch_; }
    Iterator& operator++();
    void operator++(int) { ++*this; }
    friend bool operator==(const Iterator& at, std::default_sentinel_t /*end*/) {
      return at.watcher_ == nullptr;
    }

   private:
    Watcher* watcher_ = nullptr;
    WatchBatch batch_;
  };
  [[nodiscard]] Iterator begin() { return Iterator(this); }
  [[nodiscard]] static std::default_sentinel_t end() { return {}; }
  // OK while the watch runs, then the reason why it ended.
  [[nodiscard]] Status status() const;

 private:
  struct State;
  [[nodiscard]] const Dispatcher* core() const;
  [[nodiscard]] std::shared_ptr<Cancellable> source() const;
  static Operation StartNext(const std::shared_ptr<State>& state, Done<Result<WatchBatch>> done);
  static Operation StartNextFor(const std::shared_ptr<State>& state, Milliseconds timeout,
                                Done<MaybeBatch> done);
  static Operation StartWait(const std::shared_ptr<State>& state, Milliseconds timeout,
                             Done<Status> done);

  const std::shared_ptr<State> state_;
};

}  // namespace keel
