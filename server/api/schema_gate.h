// Checks every write against the schemas before it is proposed.
//
// A write outside all schemas costs one search in a short list. Any other write waits for a
// linearizable read, is checked on another thread, and is proposed as a transaction that compares
// the revisions of its schemas. If that compare fails, or the leader finds that the check is out of
// date (server/node/write_fence.h), the write had no effect and is checked again. Apply never
// reads a schema, so members of different versions cannot disagree.
//
// The Core owns the gate, which belongs to the client thread.
#pragma once

#include <memory>
#include <optional>
#include <vector>

#include "server/api/core.h"
#include "server/api/schema_index.h"

namespace keel::api {

class SchemaGate {
 public:
  explicit SchemaGate(Core* core) : core_(core) {}

  // Returns what to tell the leader if the operation can be proposed as it is, and nothing if it
  // must go through CheckAndPropose.
  [[nodiscard]] std::optional<node::WriteCheck> TryPass(const kv::Operation& operation);
  void CheckAndPropose(kv::Command command, Core::Delivery delivery, ProposeDone done);
  // Checks the permissions for the command's keys. CheckAndPropose does that with a current view.
  [[nodiscard]] static Status Authorise(const kv::ReadView& view, const kv::Command& command);

 private:
  struct Write;
  using WritePtr = std::shared_ptr<Write>;

  Status UpdateIndex(const kv::ReadView& view);
  void CatchUp(const WritePtr& write);
  void Check(const WritePtr& write, const ViewPtr& view);
  void Propose(const WritePtr& write, std::vector<kv::Compare> compares);
  void Refuse(const WritePtr& write, const Status& why);
  void Finish(const WritePtr& write, Result<node::Applied> result);

  Core* const core_;
  std::shared_ptr<const SchemaIndex> index_;
};

}  // namespace keel::api
