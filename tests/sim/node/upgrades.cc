#include "tests/sim/node/upgrades.h"

#include <string>
#include <utility>

#include "server/node/members/membership.h"
#include "server/node/messages/envelope.h"

namespace keel::nodesim {

namespace {

constexpr uint8_t kNextVersion = node::kClusterVersionMax + 1;
constexpr char kNextProgramVersion[] = "9.9.9";

}  // namespace

void Upgrades::Start() {
  if (!is_on_ || tracker_->is_closed()) return;
  tracker_->After(prng_.Between(200'000, 1'000'000), [this] {
    if (!tracker_->is_closed()) Act();
    Start();
  });
}

node::ProgramVersion Upgrades::PickProgramVersion() {
  if (!is_on_ || prng_.OneIn(4)) return {};
  return {.name = kNextProgramVersion, .version_max = kNextVersion};
}

void Upgrades::Act() {
  node_test::SimMember* const member = tracker_->Pick(false);
  if (member == nullptr) return;
  if (upgraded_.IsNone() && prng_.OneIn(4)) {
    return member->node().ChangeMembers({.version = kNextVersion},
                                        [](const node::ProposalOutcome&) {});
  }
  if (member->program_version().version_max < kNextVersion) return;
  // The key does not exist, so the other checks need not know of this command.
  kv::Command command{.operation = kv::DeleteRangeOp{.keys = {.begin = "upgrade/none"}},
                      .version = kNextVersion};
  member->node().Propose({.command = Payload::Of(kv::EncodeCommand(command)),
                          .done = [](const node::ProposalOutcome&) {}});
}

void Upgrades::OnCommitted(std::span<const raft::Entry> entries) {
  for (const raft::Entry& entry : entries) {
    if (!is_on_ || !upgraded_.IsNone()) return;
    if (entry.kind == raft::EntryKind::kConfig) {
      const auto membership = node::DecodeConfigEntry(entry.payload.view()).membership;
      if (membership.has_value() && membership->version().number == kNextVersion) {
        upgraded_ = entry.index;
      }
    } else if (const auto envelope = node::DecodeEnvelope(entry.payload.view());
               envelope.has_value() && kv::VersionOf(envelope->command) == kNextVersion) {
      tracker_->Report("versions", "entry " + std::to_string(entry.index.value()) +
                                       " has a new command before the upgrade");
    }
  }
}

void Upgrades::Check(node_test::SimMember* member) {
  if (upgraded_.IsNone() || member->program_version().version_max == kNextVersion) return;
  if (member->node().view()->applied() < upgraded_) return;
  tracker_->Report("versions", "a member with the old program has applied the upgrade");
}

bool Upgrades::Explains(const node_test::SimMember& member, const Status& failure) const {
  return !upgraded_.IsNone() && member.program_version().version_max < kNextVersion &&
         failure.message().find(kNextProgramVersion) != std::string_view::npos;
}

}  // namespace keel::nodesim
