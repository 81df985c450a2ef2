// Gives an archiver access to a node: its applied state, its log, and a way to record how far the
// archive has come.
//
// Any thread may use it. The node must outlive it.
#pragma once

#include "server/archive/archiver.h"
#include "server/node/node.h"

namespace keel::server {

class NodeArchiveSource final : public ArchiveSource {
 public:
  explicit NodeArchiveSource(node::Node* node) : node_(node) {}

  SourceStatus Poll() override;
  void Read(const Piece& piece, OnceCallback<std::vector<raft::Entry>> done) override;
  void ReadState(OnceCallback<State> done) override;
  void Mark(const kv::ArchiveMarkOp& mark) override;

 private:
  node::Node* const node_;
};

}  // namespace keel::server
