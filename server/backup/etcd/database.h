// Reads a database of etcd: a snapshot that a client has saved, or the file in a data directory.
//
// Every error names the file, and damage also the page. One thread at a time uses the object.
#pragma once

#include <functional>
#include <memory>
#include <set>
#include <string>
#include <vector>

#include "api/authpb/auth.pb.h"
#include "api/etcdserverpb/maintenance.pb.h"
#include "kv/command/command.h"
#include "server/backup/etcd/bolt_reader.h"

namespace keel::backup {

class EtcdDatabase {
 public:
  struct Options {
    FileSystem* files = nullptr;
    std::string path;
    // A snapshot ends with its SHA-256, which is then verified. The file in a data directory has
    // none.
    bool requires_sum = true;
  };
  [[nodiscard]] static Result<std::unique_ptr<EtcdDatabase>> Open(const Options& options);
  // Returns whether the file is a database of etcd, even a damaged one.
  [[nodiscard]] static bool Recognises(FileSystem* files, const std::string& path);

  // Everything except the keys.
  struct Facts {
    Index applied;
    Term applied_term;
    Revision compacted;
    std::set<uint64_t> members;  // none if Keel has written the file
    uint64_t file_bytes = 0;
    std::vector<kv::CopiedLease> leases;
    std::vector<kv::AlarmOp> alarms;
    kv::CopiedAuth auth;
  };
  [[nodiscard]] const Facts& facts() const { return facts_; }

  // Visits the versions in the order in which they were written, and returns the database's
  // revision. Version 0 stands for a deletion.
  using Visitor = std::function<Status(kv::KeyValue version)>;
  [[nodiscard]] Result<Revision> ForEachVersion(const Visitor& visit) const;
  // Returns the hash that `etcdutl snapshot status` prints.
  [[nodiscard]] Result<uint32_t> Hash() const;

 private:
  explicit EtcdDatabase(std::string path) : path_(std::move(path)) {}

  Status Load(const Options& options);
  Status CheckSum(bool is_required);
  Status ReadNumbers();
  Status ReadLeasesAndAlarms();
  Status ReadAuth();
  [[nodiscard]] Result<Revision> ReadVersions(const Visitor& visit) const;
  [[nodiscard]] Status AddPath(const Status& failure) const;

  const std::string path_;
  std::unique_ptr<BoltReader> bolt_;
  Facts facts_;
  bool is_auth_enabled_ = false;
};

[[nodiscard]] kv::Permission ToPermission(const authpb::Permission& permission);
[[nodiscard]] kv::AlarmOp ToAlarm(etcdserverpb::AlarmType type, uint64_t member, bool raise);

}  // namespace keel::backup
