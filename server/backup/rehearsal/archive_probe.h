// Tries a new address of the archive from every voter that can be reached, each with its own
// credentials and key.
//
// The member that serves the operator tries the address first, and leaves a marker there. It then
// announces the address through the log. Each other member must find that marker, which shows that
// all see the same place and have the same key, and puts its result into its report. A probe
// changes no setting that counts, so it may end at any step.
//
// The work blocks `executor`. Any thread may call the methods.
#pragma once

#include <atomic>
#include <functional>
#include <memory>
#include <string>
#include <vector>

#include "base/executor.h"
#include "base/mutex.h"
#include "server/backup/keys.h"
#include "server/backup/store/object_store.h"
#include "server/node/node.h"

namespace keel::server {

// Checks that this member can write the archive.
[[nodiscard]] Status CheckArchiveWritable(backup::ObjectStore* archive, NodeId member,
                                          const Clock& clock);

class ArchiveProbe {
 public:
  struct Environment {
    const Clock* clock = nullptr;
    Executor* executor = nullptr;
    FileSystem* disk = nullptr;
    node::Node* node = nullptr;
    std::string name;  // of this member
    std::string data_dir;
    backup::Keys key_file;
    // Only a cluster with its own CA has this path, at which no file may be left.
    std::string recovery_key_path;
    std::string restore_from_flag;
    std::string archive_flag;
    // Returns an encoded api::MemberReport.
    std::function<void(const node::MemberInfo&, OnceCallback<Result<std::string>>)> fetch_report;
  };
  void Start(Environment environment);
  // Ends the waits, so that the executor can stop.
  void Cancel() { is_stopping_ = true; }

  // Calls `done` on any thread with the names of the voters that could not be reached.
  using Names = std::vector<std::string>;
  void Run(const std::string& address, bool encrypts, OnceCallback<Result<Names>> done);

  // This member's result for the newest probe of another member.
  struct Verdict {
    std::string id;
    std::string error;
  };
  [[nodiscard]] Verdict verdict() const;

 private:
  struct Probe {
    std::string id;
    bool encrypts = false;
    std::string address;

    [[nodiscard]] std::string marker() const { return ".check-" + id; }
  };
  void Poll();
  [[nodiscard]] Status Join(const Probe& probe);
  [[nodiscard]] Result<Names> Lead(const std::string& address, bool encrypts);
  [[nodiscard]] Result<Names> AskVoters(const Probe& probe);
  // Returns false if the voter cannot be reached.
  [[nodiscard]] Result<bool> AwaitVoter(const node::MemberInfo& voter, const Probe& probe);
  [[nodiscard]] Status Announce(const std::string& text);
  [[nodiscard]] std::string Announced() const;
  [[nodiscard]] Result<std::unique_ptr<backup::ObjectStore>> OpenAndCheck(const Probe& probe);
  [[nodiscard]] Status CheckKeys(const Probe& probe, backup::ObjectStore* archive) const;
  [[nodiscard]] Status CheckRestoreFinds(const std::string& address) const;
  [[nodiscard]] bool IsOver() const;

  Environment environment_;
  std::atomic<bool> is_stopping_ = false;
  std::atomic<bool> is_busy_ = false;
  std::atomic<uint64_t> deadline_ms_ = 0;
  mutable Mutex mutex_;
  Verdict verdict_ KEEL_GUARDED_BY(mutex_);
};

}  // namespace keel::server
