// A simple model of the store: it keeps a complete map of all keys for every revision.
//
// It follows etcd's documentation and docs/reference/counters.md, and shares only the value types
// with kv/, so that it does not repeat mistakes of the store. It is slow. One thread.
#pragma once

#include <map>
#include <optional>
#include <set>
#include <string>
#include <vector>

#include "kv/command/command.h"
#include "kv/command/outcome.h"

namespace keel::kv {

class Model {
 public:
  using Keys = std::map<std::string, KeyValue>;

  Model() { history_[Revision(1)] = {}; }

  Outcome Apply(const Command& command, Term entry_term, uint64_t now_ms = 0);

  [[nodiscard]] Revision revision() const { return history_.rbegin()->first; }
  [[nodiscard]] Revision compacted() const { return compacted_; }
  [[nodiscard]] const Keys& now() const { return history_.rbegin()->second; }
  [[nodiscard]] const std::map<LeaseId, uint64_t>& leases() const { return leases_; }
  [[nodiscard]] RangeResult Range(const RangeRequest& request) const;
  // Returns the events in this range from revision `from` on. This includes compacted revisions,
  // because a watcher that started in time may still receive them.
  [[nodiscard]] std::vector<RevisionEvents> EventsSince(Revision from, const KeyRange& keys) const;
  // Returns the previous value that a watcher gets with an event, or nothing if that revision is
  // compacted.
  [[nodiscard]] std::optional<KeyValue> Before(const std::string& key, Revision revision) const;
  // Returns the previous value of an event, even if it is compacted.
  [[nodiscard]] std::optional<KeyValue> Replaced(const Event& event) const;
  [[nodiscard]] bool IsKept(const KeyRange& keys) const {
    return is_kept_ && keys.begin.starts_with("a") && !keys.IsOpen() && keys.end <= "b";
  }

 private:
  // A revision that is being built.
  struct Draft {
    Keys keys;
    std::vector<Event> events;
    Revision revision;
    uint64_t now_ms = 0;
    std::optional<Outcome> refusal;  // the first failure of a counter
    bool has_deleted = false;
  };

  [[nodiscard]] static RangeResult RangeOver(const Keys& keys, const RangeRequest& request);
  [[nodiscard]] KvError RefusesTxn(const TxnOp& txn, const Keys& keys, int depth) const;
  [[nodiscard]] KvError RefusesPut(const PutOp& put, const Keys& keys) const;
  // The draft is valid only if the outcome has no error.
  [[nodiscard]] Outcome RunTxn(TxnOp txn, Draft* draft);
  [[nodiscard]] TxnResult Run(const TxnOp& txn, const Keys& before, Draft* draft);
  static PutResult Put(const PutOp& put, Draft* draft);
  static AddResult Add(const AddOp& add, Draft* draft);
  static DeleteRangeResult Expire(Draft* draft);
  static DeleteRangeResult Delete(const DeleteRangeOp& op, Draft* draft);
  void Finish(Draft draft);
  [[nodiscard]] Draft Begin() const;
  KvError Revoke(const LeaseRevokeOp& op, Term entry_term);

  std::map<Revision, Keys> history_;
  std::map<Revision, std::vector<Event>> events_;
  std::map<LeaseId, uint64_t> leases_;
  Revision compacted_;
  bool has_compacted_ = false;
  bool is_kept_ = false;  // random commands keep the history of only one prefix
};

}  // namespace keel::kv
