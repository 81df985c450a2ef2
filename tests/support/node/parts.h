// Neighbours for the tests of single parts of a node. A test owns them. One thread.
#pragma once

#include <memory>
#include <utility>
#include <variant>
#include <vector>

#include "base/check.h"
#include "server/node/member_recovery.h"
#include "server/node/members/membership.h"
#include "server/node/messages/transport.h"
#include "tests/support/node/sim_engine_storage.h"
#include "tests/support/simfs/simulated_file_system.h"

namespace keel::node_test {

// Keeps all messages instead of sending them.
class RecordingTransport final : public node::Transport {
 public:
  void Send(NodeId to, node::Traffic /*traffic*/, node::PeerMessage message) override {
    sent_.emplace_back(to, std::move(message));
  }
  // Removes and returns the messages of one type to one member.
  template <class Message>
  std::vector<Message> Take(NodeId to) {
    std::vector<Message> taken;
    const auto matches = [to](const auto& sent) {
      return sent.first == to && std::holds_alternative<Message>(sent.second);
    };
    for (const auto& sent : sent_) {
      if (matches(sent)) taken.push_back(std::get<Message>(sent.second));
    }
    std::erase_if(sent_, matches);
    return taken;
  }

 private:
  std::vector<std::pair<NodeId, node::PeerMessage>> sent_;
};

// The data directory of one of three voters, after its bootstrap.
class BootstrappedDirectory {
 public:
  static constexpr uint64_t kClusterId = 7;

  BootstrappedDirectory() {
    const auto member = OpenFiles();
    node::MemberRecord record = member->record();
    record.phase = node::MemberPhase::kMember;
    record.cluster_id = kClusterId;
    record.config = raft::Config::OfVoters({record.member, NodeId(2), NodeId(3)})
                        .Encode(node::Membership().Encode());
    KEEL_CHECK(member->Save(record).ok());
  }
  // The next two require that nobody else has the directory open.
  [[nodiscard]] std::unique_ptr<node::MemberFiles> OpenFiles() {
    return node::MemberFiles::Open(&files, {.directory = "/data", .random = 1}).value();
  }
  [[nodiscard]] Result<node::RecoveredMember> Recover(node::NodeOptions options = {}) {
    options.segment_bytes = 32 << 10;
    return node::RecoverMember(std::move(options), {.files = &files, .states = &states},
                               OpenFiles());
  }

  simfs::SimulatedFileSystem files;
  SimEngineStorage states{{}};
};

}  // namespace keel::node_test
