// Leader election among clients: many clients campaign under one name, one at a time is elected,
// and the elected client publishes a value.
//
// `Election` is an election that this client has won. It resigns when it is destroyed, as Lock
// unlocks. `Elections` offers the operations for clients that only want to know who is elected.
#pragma once

#include <functional>
#include <optional>
#include <string>
#include <utility>

#include "keel/acquire_options.h"
#include "keel/client.h"
#include "keel/lease.h"
#include "keel/lock.h"
#include "keel/txn.h"
#include "keel/types.h"

namespace keel::client {

class Election {
 public:
  using Options = AcquireOptions;

  // Waits until this client is elected.
  [[nodiscard]] static Result<Election> Campaign(const Client* client, std::string name,
                                                 std::string value, Options options);
  [[nodiscard]] static Result<Election> Campaign(const Client* client, std::string name,
                                                 std::string value);

  [[nodiscard]] const std::string& key() const { return lock_.key(); }
  [[nodiscard]] Revision revision() const { return lock_.revision_; }
  [[nodiscard]] LeaseId lease() const { return lock_.lease(); }
  [[nodiscard]] bool alive() const { return lock_.alive(); }
  // A condition for transactions: it is true only while this client is elected.
  [[nodiscard]] Compare Held() const { return lock_.Held(); }
  // Replaces the value that this client publishes.
  Status Proclaim(std::string value);
  Status Resign() { return lock_.Unlock(); }

 private:
  explicit Election(Lock lock) : lock_(std::move(lock)) {}

  Lock lock_;
};

struct LeaderRequest {
  std::string name;
};

class Elections {
 public:
  explicit Elections(const Client* client, ViewOptions options = {})
      : client_(client), options_(std::move(options)), view_(client, options_) {}

  // The key and value of the elected client, or nothing if nobody is elected.
  KEEL_CLIENT_OPERATION(Result<std::optional<KeyValue>>, Leader, LeaderRequest);

  // Calls `on_leader` on this thread with the elected client, and again after each change, until
  // `on_leader` returns false. If changes follow each other quickly, it may get only the last one.
  // Continues after network failures; any other failure is returned.
  Status Observe(const std::string& name,
                 const std::function<bool(const KeyValue&)>& on_leader) const;

 private:
  const Client* client_;
  ViewOptions options_;
  View view_;
};

}  // namespace keel::client
