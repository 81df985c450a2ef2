// Watches that continue at another member when theirs dies. One watch at each member fills the
// revision history; further ones belong to clients that watch some of the keys.
//
// A client must receive every change of its keys exactly once and in order, at whichever members it
// watches. One thread.
#pragma once

#include <map>
#include <memory>
#include <string>
#include <vector>

#include "tests/sim/node/request_tracker.h"

namespace keel::nodesim {

// One watch at one member, until that member stops. It pulls events as soon as there are any.
class WatchClient final : public kv::WatchListener {
 public:
  using Sink = std::function<void(const kv::WatchedRevision&)>;
  struct Options {
    RequestTracker* tracker = nullptr;
    node_test::SimMember* member = nullptr;
    kv::KeyRange keys;
    Revision from;
    uint64_t delay_us_max = 0;  // delays each pull, to simulate a slow reader
    Sink sink;
    std::function<void(Revision)> on_compacted;
  };
  explicit WatchClient(Options options);
  // Ends the watch at the member, which must be running.
  void Remove();

  void OnReady(kv::WatcherId watcher) override;

 private:
  void PullLater();
  void Pull();

  const Options options_;
  kv::WatcherId watcher_;
  // Tasks that run after the destructor find false here.
  const std::shared_ptr<bool> is_alive_ = std::make_shared<bool>(true);

 public:
  ~WatchClient() override { *is_alive_ = false; }
};

class WatchClients {
 public:
  WatchClients(RequestTracker* tracker, RevisionHistory* revision_history)
      : tracker_(tracker), revision_history_(revision_history) {}

  void OnOpened(node_test::SimMember* member);
  void OnEnded(const node_test::SimMember* member);
  void StartClients();

  // Returns the revision below which no watch needs any events.
  [[nodiscard]] Revision Floor() const;
  // Names a client that has not received all events yet; empty if there is none.
  [[nodiscard]] std::string WhyNotComplete() const;
  // Called when the revision history and all clients are complete.
  void Check() const;

 private:
  struct Given {
    Revision revision;
    std::vector<kv::Event> events;
  };
  struct Client {
    kv::KeyRange keys;
    Revision next = RevisionHistory::kFirst;
    std::vector<Given> given;
    const node_test::SimMember* member = nullptr;
    std::unique_ptr<WatchClient> follower;
  };

  void Tap(node_test::SimMember* member, Revision from);
  void Attach(Client* client);
  void SwitchMember(Client* client);
  void Move(Client* client);
  [[nodiscard]] std::vector<Given> DueTo(const Client& client) const;

  RequestTracker* const tracker_;
  RevisionHistory* const revision_history_;
  std::map<const node_test::SimMember*, std::unique_ptr<WatchClient>> taps_;
  std::vector<std::unique_ptr<Client>> clients_;
};

}  // namespace keel::nodesim
