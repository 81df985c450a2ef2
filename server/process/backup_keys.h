// The keys of the backups on a member of `keelctl cluster init` (docs/design/cluster_setup.md).
//
// The replicated state only names them. keelctl gives a new key to one member, and each other one
// asks its peers for the named keys that it lacks. A member uses and hands out only keys that its
// own state names. So a key that was made after a removal never reaches the removed member, even
// through a peer that is behind.
//
// The main thread calls Load(), Start() and Stop(). Any thread may call the other methods.
#pragma once

#include <atomic>
#include <cstdint>
#include <optional>
#include <string>

#include "base/executor.h"
#include "base/mutex.h"
#include "base/once_callback.h"
#include "server/backup/restore/member_keys.h"
#include "server/config/config.h"
#include "server/node/members/bootstrap.h"
#include "server/node/node.h"

namespace keel::server {

// Returns where `keelctl cluster init` leaves the recovery key until the operator takes it away, or
// an empty text for a cluster with its own flags.
[[nodiscard]] std::string RecoveryKeyPathOf(const Config& config);

class BackupKeys {
 public:
  struct Environment {
    const node::Node* node = nullptr;
    Executor* executor = nullptr;  // writes the file
    Executor* core = nullptr;
    node::MemberProber* prober = nullptr;
  };
  // It needs no store. A damaged file counts as empty, because the peers have the keys too.
  [[nodiscard]] Status Load(const restore::MemberKeysFile::Options& options);
  void Start(const Environment& environment);
  void Stop() { is_stopping_ = true; }

  // Calls `done` on any thread once the key is durable.
  void Add(backup::Key key, OnceCallback<Status> done);

  // Returns all keys that the member has, for reading.
  [[nodiscard]] backup::Keys held() const;
  // Returns the keys that this api::SealedCa names, to write with its current one. Returns
  // FAILED_PRECONDITION if the member lacks that one.
  [[nodiscard]] Result<backup::Keys> ForWriting(const std::string& sealed_ca) const;
  [[nodiscard]] bool LacksCurrent() const;
  // Grows when the member gets a key.
  [[nodiscard]] uint64_t generation() const { return generation_; }
  // The caller must have checked that the peer is a member. Empty before Start().
  [[nodiscard]] std::string EncodeForPeer() const;

 private:
  [[nodiscard]] std::string SealedCaOfNode() const;
  void Poll();
  void AskPeers();
  void TakeFromPeer(const std::string& encoded);
  void Hold(const backup::Key& key);
  Status Save();

  std::optional<restore::MemberKeysFile> file_;
  Environment environment_;
  std::atomic<bool> is_stopping_ = false;
  std::atomic<uint64_t> generation_ = 0;
  mutable Mutex mutex_;
  backup::Keys held_ KEEL_GUARDED_BY(mutex_);

  // These belong to the executor.
  restore::MemberKeys saved_;
  bool is_saved_ =
      false;  // each start writes the file, because encryption may have been switched on
  bool has_save_failed_ = false;
  std::string complete_for_;  // the member has all keys of this sealed CA
  uint64_t polls_lacking_ = 0;
};

}  // namespace keel::server
