// Checks every write against the schemas before it is proposed.
//
// A write outside all schemas costs one search in a short list. Any other write waits for a
// linearizable read, is checked on another thread, and is proposed as a transaction that compares
// the revisions of its schemas. If that compare fails, or the leader finds that the check is out of
// date (server/node/messages/write_fence.h), the write had no effect and is checked again. Apply
// never reads a schema, so members of different versions cannot disagree.
//
// Belongs to the client thread, which must be closed before the gate is destroyed.
#pragma once

#include <memory>
#include <vector>

#include "base/mutex.h"
#include "server/api/call/context.h"
#include "server/api/call/proposal.h"
#include "server/api/call/read_queue.h"
#include "server/api/call/write_queue.h"
#include "server/api/limits/fair_queue.h"
#include "server/api/schema/schema_index.h"

namespace keel::server_api {

class SchemaGate {
 public:
  // The gates of all client threads share this.
  struct Shared {
    // Writes to trees take turns, because each makes the checks of the others out of date.
    FairTurn tree_turn;
    Mutex mutex;
    // The index that was loaded last, so that a schema is compiled once.
    std::shared_ptr<const SchemaIndex> index KEEL_GUARDED_BY(mutex);

    [[nodiscard]] std::shared_ptr<const SchemaIndex> newest_index() {
      const MutexLock lock(&mutex);
      return index;
    }
  };
  struct Environment {
    ContextPtr context;
    ReadQueue* reads = nullptr;
    WriteQueue* writes = nullptr;
    Executor* checks = nullptr;  // checks writes against their schemas
    Shared* shared = nullptr;
  };
  explicit SchemaGate(const Environment& environment)
      : context_(environment.context),
        reads_(environment.reads),
        writes_(environment.writes),
        checks_(environment.checks),
        shared_(environment.shared) {}

  // Passes a valid and encoded write on to the WriteQueue, unless a schema forbids it.
  void Add(const ProposalPtr& proposal, ProposeDone done);

 private:
  struct Write;
  using WritePtr = std::shared_ptr<Write>;

  // Returns true, and sets the proposal's `check`, if it can be proposed as it is.
  [[nodiscard]] bool TryPass(Proposal* proposal);
  void BeginCheck(const ProposalPtr& proposal, ProposeDone done);
  Status UpdateIndex(const kv::ReadView& view);
  void CatchUp(const WritePtr& write);
  void Check(const WritePtr& write, const ViewPtr& view);
  void PostCheck(const WritePtr& write);
  void PollClient(const WritePtr& write);
  void OnChecked(const WritePtr& write, Result<std::vector<kv::Compare>> compares);
  void Repeat(const WritePtr& write);
  // Returns false if the write must wait. It then starts again when it has the turn.
  [[nodiscard]] bool TakeTreeTurn(const WritePtr& write);
  void LeaveTreeTurn(Write* write);
  void Propose(const WritePtr& write, std::vector<kv::Compare> compares);
  void Refuse(const WritePtr& write, const Status& why);
  void Finish(const WritePtr& write, Result<node::Applied> result);

  const ContextPtr context_;
  ReadQueue* const reads_;
  WriteQueue* const writes_;
  Executor* const checks_;
  Shared* const shared_;
  std::shared_ptr<const SchemaIndex> index_;
};

}  // namespace keel::server_api
