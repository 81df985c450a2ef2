// The schemas of one state of the store, and the check of a write against them.
//
// An index is immutable, except that it compiles each schema at its first use. Any thread may use
// it. MayAffect() is fast, because every write calls it; Check() reads the store and may take a
// few tenths of a second.
#pragma once

#include <atomic>
#include <map>
#include <memory>
#include <optional>
#include <string>
#include <string_view>
#include <vector>

#include "base/mutex.h"
#include "base/result.h"
#include "kv/command/command.h"
#include "kv/read/read_view.h"
#include "schema/prefix_schema.h"
#include "server/node/messages/write_fence.h"

namespace keel::server_api {

class SchemaIndex {
 public:
  // Reads only the keys of the schemas.
  [[nodiscard]] static Result<std::shared_ptr<const SchemaIndex>> Load(const kv::ReadView& view,
                                                                       size_t compiled_bytes_max);

  // These two never wait. The second does nothing while a schema is being compiled.
  [[nodiscard]] size_t compiled_bytes() const { return compiled_bytes_; }
  void DropCompiled() const;

  [[nodiscard]] bool IsOf(const kv::ReadView& view) const {
    return view.schemas_changed() == changed_;
  }
  // Returns false if the operation changes no schema and no key that has one.
  [[nodiscard]] bool MayAffect(const kv::Operation& operation) const;
  // Returns the fence that the operation needs.
  [[nodiscard]] node::WriteCheck::Kind Classify(const kv::Operation& operation) const;

  // Returns why the command must not be proposed, or else the compares that hold as long as its
  // schemas do not change. The command's writes must satisfy the schemas as the command leaves
  // them; setting a schema alone checks no key. Requires IsOf(view).
  [[nodiscard]] Result<std::vector<kv::Compare>> Check(const kv::ReadView& view,
                                                       const kv::Command& command) const;

 private:
  struct Entry {
    schema::SchemaTarget target;
    kv::KeyRange keys;
    Revision mod;
  };
  using Compiled = std::shared_ptr<const schema::PrefixSchema>;
  struct Job;

  [[nodiscard]] bool MayAffect(std::string_view key) const;
  [[nodiscard]] bool MayAffect(const kv::KeyRange& deleted) const;
  // Returns the prefix of a schema under which a counter may decide about a change.
  [[nodiscard]] std::optional<std::string> FindComputedWrite(const kv::Operation& operation) const;
  [[nodiscard]] Result<Compiled> Compile(const kv::ReadView& view, const Entry& entry,
                                         schema::Budget* budget) const;
  // Checks the command's writes under one prefix. `stored` is null if it has no schema yet.
  Status CheckTarget(const schema::SchemaTarget& target, const Entry* stored, Job* job) const;

  Revision changed_;
  std::vector<Entry> entries_;
  // The prefixes that are not within another one, in order. Puts under them need a check.
  std::vector<std::string> roots_;
  // The ranges in which deletes need a check.
  std::vector<kv::KeyRange> trees_and_schemas_;

  mutable Mutex mutex_;
  mutable std::map<const Entry*, Compiled> compiled_ KEEL_GUARDED_BY(mutex_);
  mutable std::atomic<size_t> compiled_bytes_ = 0;  // changes only with the mutex
  size_t compiled_bytes_max_ = 0;
};

}  // namespace keel::server_api
