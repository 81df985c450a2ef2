// The inserts of one transaction so far, whose numbers its sender cannot know before the commit.
//
// It translates between the keys of these rows and their pending keys, and hides the numbers from
// the transaction's queries (docs/design/transactions.md). A plain value.
#pragma once

#include <cstdint>
#include <map>
#include <set>
#include <span>
#include <string>
#include <vector>

#include "kv/table/row_changes.h"

namespace keel::kv {

class OwnInserts {
 public:
  // `number` is 0 if the insert has named its id.
  void Add(const InsertOp& op, const std::string& key, uint64_t number);
  // The times in a task differ between a preview and the commit.
  void AddTask(const std::string& key) { tasks_.insert(key); }

  // Sets the fields to their numbers. Without a key, they belong to no row.
  [[nodiscard]] MaybeRefusal SetReferences(std::span<const Reference> references,
                                           const std::string& key, JsonFields* row);
  // These two are for writes that replace fields, perhaps by the same number.
  void ForgetReferences(const std::string& key) { references_.erase(key); }
  void ForgetReferences(const std::string& key, const UpdateOp& op);
  // Returns the key for which a pending key stands, and any other key as it is.
  [[nodiscard]] std::string Resolve(const std::string& key) const;
  // Replaces the numbers in the key and the value. Returns the fields that had one.
  [[nodiscard]] std::vector<Reference> HideNumbers(KeyValue* row) const;
  // Refuses the result of a preview's query if its reader could take something for final that only
  // the commit decides.
  [[nodiscard]] MaybeRefusal CheckShown(const QueryOp& query, const QueryResult& result) const;

 private:
  std::vector<uint64_t> numbers_;
  std::map<std::string, std::string> keys_;  // by their pending keys
  // Maps the key of each numbered row and task to its pending key.
  std::map<std::string, std::string> pending_keys_;
  std::map<std::string, std::map<std::string, uint64_t>> references_;  // by key and field
  std::set<std::string> tasks_;
};

}  // namespace keel::kv
