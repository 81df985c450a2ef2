// Gives an archiver access to its member: the applied state, the log, and a way to commit records.
//
// A NodeArchiveSource belongs to the settings and the key of the backups that the node had when it
// was made. When that key or the settings of the archive change, its archiver pauses, and the owner
// replaces both. Any thread may use it. The node must outlive it.
#pragma once

#include <atomic>
#include <memory>

#include "base/mutex.h"
#include "server/backup/archiver/archiver.h"
#include "server/node/node.h"

namespace keel::server {

class NodeArchiveSource final : public ArchiveSource {
 public:
  // A replaced cluster archives nothing more, or a restore would take it for a rival of its
  // successor. `is_replaced` may be null; any thread may call it.
  explicit NodeArchiveSource(node::Node* node, std::function<bool()> is_replaced = nullptr)
      : node_(node),
        is_replaced_(std::move(is_replaced)),
        settings_(node->view()->settings()),
        sealed_ca_(node->view()->auth().setup().sealed_ca) {}
  // Drops the callbacks of unfinished reads, so that the archiver may be destroyed afterwards.
  void Close();
  // While this is set, the archiver pauses too.
  void SetPaused(bool is_paused) { is_paused_ = is_paused; }

  [[nodiscard]] const kv::Settings& settings() const { return settings_; }
  // It names the keys of the backups.
  [[nodiscard]] const std::string& sealed_ca() const { return sealed_ca_; }
  [[nodiscard]] bool IsOutdated() const { return !BelongsTo(*node_->view()); }
  // Replaces those options for which the cluster has a setting.
  [[nodiscard]] Archiver::Options WithSettings(Archiver::Options options) const;

  SourceStatus Poll() override;
  void Read(const Piece& piece, OnceCallback<std::vector<raft::Entry>> done) override;
  [[nodiscard]] std::shared_ptr<const kv::ReadView> View() override { return node_->view(); }
  void Propose(const kv::ArchiveRecord& record) override;

 private:
  struct Gate {
    Mutex mutex;
    bool is_open KEEL_GUARDED_BY(mutex) = true;
  };

  [[nodiscard]] bool BelongsTo(const kv::ReadView& view) const;

  node::Node* const node_;
  const std::function<bool()> is_replaced_;
  const kv::Settings settings_;
  const std::string sealed_ca_;
  std::atomic<bool> is_paused_ = false;
  const std::shared_ptr<Gate> gate_ = std::make_shared<Gate>();
};

}  // namespace keel::server
