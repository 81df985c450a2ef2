// Reads config at one revision, and says when anything that was read has changed.
//
//   while (running) {
//     ConfigSnapshot snapshot(client);
//     auto port = snapshot.Get("app/port");
//     auto servers = snapshot.List("app/servers/");
//     if (snapshot.status().ok()) Configure(*port, *servers);
//     while (running && !snapshot.WaitForChange(Milliseconds(100))) continue;
//   }
//
// The first read chooses the revision, so the program never sees half of a transaction. The loop
// misses no change, whichever member fails and whatever is compacted. One thread may use a
// snapshot. Its methods wait, and must not run on the client's I/O thread.
#pragma once

#include <map>
#include <memory>
#include <optional>
#include <string>

#include "base/ids.h"
#include "base/result.h"
#include "keel/options.h"

namespace keel {

class Client;

class ConfigSnapshot {
 public:
  explicit ConfigSnapshot(const Client& client);
  ConfigSnapshot(const ConfigSnapshot&) = delete;
  ConfigSnapshot& operator=(const ConfigSnapshot&) = delete;
  ~ConfigSnapshot();

  // Returns the value, or nothing if the key does not exist. A key that was read or listed before
  // needs no request.
  [[nodiscard]] Result<std::optional<std::string>> Get(const std::string& key);
  // Returns the values by the part of their key that follows the prefix.
  [[nodiscard]] Result<std::map<std::string, std::string>> List(const std::string& prefix);

  // None before the first read.
  [[nodiscard]] Revision revision() const;
  // OK, or the first failure of a read.
  [[nodiscard]] Status status() const;

  // Returns true if it is time for a new snapshot: a key that was read, listed or found missing has
  // changed, or that can no longer be known. After a failed read it waits for the timeout, and
  // returns true.
  [[nodiscard]] bool WaitForChange(Milliseconds timeout);

 private:
  struct State;
  const std::unique_ptr<State> state_;
};

}  // namespace keel
