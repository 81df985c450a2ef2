#include "keel/config_snapshot.h"

#include "client/cpp/core/dispatcher.h"
#include "client/cpp/live/snapshot.h"
#include "keel/client.h"

namespace keel {

struct ConfigSnapshot::State {
  explicit State(const Client& client) : snapshot(client, &waiter) {}

  template <class T>
  Result<T> NoteFailure(Result<T> result) {
    if (status.ok()) status = result.status();
    return result;
  }

  Waiter waiter;
  Snapshot snapshot;
  Status status;
};

ConfigSnapshot::ConfigSnapshot(const Client& client) : state_(std::make_unique<State>(client)) {}
ConfigSnapshot::~ConfigSnapshot() = default;

Revision ConfigSnapshot::revision() const { return state_->snapshot.revision(); }
Status ConfigSnapshot::status() const { return state_->status; }

Result<std::optional<std::string>> ConfigSnapshot::Get(const std::string& key) {
  return state_->NoteFailure(state_->snapshot.Get(key));
}

Result<std::map<std::string, std::string>> ConfigSnapshot::List(const std::string& prefix) {
  return state_->NoteFailure(state_->snapshot.List(prefix));
}

bool ConfigSnapshot::WaitForChange(Milliseconds timeout) {
  return state_->snapshot.WaitForChange(ConditionVariable::After(ClampDuration(timeout))) ||
         !state_->status.ok();
}

}  // namespace keel
