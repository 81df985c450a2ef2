// Writes a view of the store as a database of etcd, piece by piece: keys with their history,
// leases, users and roles. The database has no members, because a restore would delete them.
//
// One thread at a time uses the writer.
#pragma once

#include <map>
#include <memory>
#include <optional>
#include <string>

#include "kv/snapshot/history_reader.h"
#include "server/backup/etcd/bolt_writer.h"

namespace keel::backup {

class EtcdDatabaseWriter {
 public:
  explicit EtcdDatabaseWriter(std::shared_ptr<const kv::ReadView> view);
  EtcdDatabaseWriter(const EtcdDatabaseWriter&) = delete;
  EtcdDatabaseWriter& operator=(const EtcdDatabaseWriter&) = delete;

  // Works for a few milliseconds, and returns the next bytes, which may be none. Requires !done().
  [[nodiscard]] Result<std::string> Next();
  [[nodiscard]] bool done() const { return bolt_.has_value() && bolt_->rest_bytes() == 0; }
  // Returns how many bytes are still to come, once Next has returned the first ones.
  [[nodiscard]] uint64_t rest_bytes() const { return bolt_.has_value() ? bolt_->rest_bytes() : 0; }

 private:
  using Bucket = std::map<std::string, std::string, std::less<>>;

  Status Begin();
  Status AddVersion(kv::KeyValue version, uint32_t sub);
  void EndBuckets();

  const std::shared_ptr<const kv::ReadView> view_;
  kv::HistoryReader history_;
  BoltWriter::BucketSize versions_;
  Revision last_{1};
  std::map<std::string_view, Bucket> small_buckets_;
  std::optional<BoltWriter> bolt_;
};

}  // namespace keel::backup
