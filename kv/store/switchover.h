// The state that keeps a lock from having two holders when clients move to another cluster.
//
// The source is *fenced* in two steps. First it refuses writes and renewals, so that its last
// changes can be copied. Then it also refuses linearizable reads and ends its streams. Only then is
// the target promoted, where all leases start again. A source that cannot be fenced, such as etcd,
// goes on renewing leases. So its target *holds* its leases: none expires until an operator
// confirms that the source is stopped.
//
// A cluster also fences itself when it finds that another one has replaced it. An operator who
// lifts a fence *rejects* its target, and only an operator can fence the cluster for that target
// again. The class belongs to the apply role.
#pragma once

#include <cstdint>
#include <memory>
#include <set>
#include <string>
#include <string_view>

#include "kv/command/command.h"
#include "kv/command/error.h"
#include "kv/engine/engine.h"
#include "kv/index/layout.h"

namespace keel::kv {

// These two are in the state family.
inline constexpr std::string_view kPredecessorName = "predecessor";
inline constexpr std::string_view kRejectedName = "rejected";

class Switchover {
 public:
  Status Load(Engine* engine);

  [[nodiscard]] Fence fence() const { return fence_.fence; }
  [[nodiscard]] uint64_t target_id() const { return fence_.target_id; }
  [[nodiscard]] const std::string& target_urls() const { return fence_.target_urls; }
  // The target, if the cluster has fenced itself; otherwise 0.
  [[nodiscard]] uint64_t replaced_by() const { return is_replaced_ ? target_id() : 0; }
  [[nodiscard]] const std::shared_ptr<const std::set<uint64_t>>& rejected() const {
    return rejected_;
  }
  [[nodiscard]] bool holds_leases() const { return holds_leases_; }
  // The source whose history this cluster continues without a loss; 0: none. Clients learn from it
  // that their watches and leases may go on here, although the cluster id has changed.
  [[nodiscard]] uint64_t predecessor_id() const { return predecessor_id_; }

  // A fence is for one target, and advances step by step. Repeating a step changes nothing.
  [[nodiscard]] KvError SetFence(const FenceOp& op, const Origin& origin, WriteBatch* batch);
  void HoldLeases(bool holds, WriteBatch* batch);
  void SetPredecessor(uint64_t cluster_id, WriteBatch* batch);

 private:
  Status LoadRejected(Engine* engine);
  void SetRejected(uint64_t cluster_id, bool is_rejected, WriteBatch* batch);

  FenceOp fence_;
  bool is_replaced_ = false;
  std::shared_ptr<const std::set<uint64_t>> rejected_ = std::make_shared<std::set<uint64_t>>();
  bool holds_leases_ = false;
  uint64_t predecessor_id_ = 0;
};

}  // namespace keel::kv
