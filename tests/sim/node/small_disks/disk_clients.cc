#include "tests/sim/node/small_disks/disk_clients.h"

#include <algorithm>
#include <cstring>
#include <memory>
#include <utility>
#include <variant>

#include "base/clock.h"

namespace keel::nodesim {

namespace {

using node_test::SimMember;

constexpr uint64_t kClientTickUs = 8'000;
constexpr size_t kOpenPutsMax = 8;  // at one member
constexpr size_t kSmallValueBytes = 16;
constexpr size_t kNoiseOffsets = 65'521;
constexpr char kBurstPrefix[] = "burst/";

// Returns the outcome of a command that has taken effect, or null.
const kv::Outcome* FindSuccess(const node::ProposalOutcome* outcome) {
  const auto* applied = std::get_if<node::Applied>(outcome);
  const bool is_done = applied != nullptr && applied->outcome.error == kv::KvError::kNone;
  return is_done ? &applied->outcome : nullptr;
}

}  // namespace

DiskClients::DiskClients(DiskCluster* cluster)
    : cluster_(cluster), tracker_(&cluster->tracker()), profile_(cluster->profile()) {
  noise_.resize(kNoiseOffsets + profile_.value_bytes);
  for (char& byte : noise_) byte = static_cast<char>(tracker_->prng().Next());
}

std::string DiskClients::ValueOf(uint64_t number, size_t size_bytes) const {
  std::string value = noise_.substr(number % kNoiseOffsets, size_bytes);
  std::memcpy(value.data(), &number, std::min(size_bytes, sizeof(number)));
  return value;
}

void DiskClients::Tick() {
  tracker_->After(kClientTickUs, [this] { Tick(); });
  SimMember* const member = tracker_->Pick(/*leader=*/false);
  if (member == nullptr) return;
  Read(member);
  // A put that is still on its way could follow the delete.
  if (burst_ == Burst::kEnded && open_burst_puts_ == 0) DeleteBurst(member);
  if (is_writing_) SendWrites();
}

void DiskClients::SendWrites() {
  due_bytes_ = std::min(due_bytes_ + profile_.written_bytes_per_s * kClientTickUs / kUsPerSecond,
                        kOpenPutsMax * profile_.value_bytes);
  SimMember* const member = tracker_->Pick(/*leader=*/true);
  const auto has_room = [&] { return open_puts_[member] < kOpenPutsMax; };
  for (; has_room() && due_bytes_ >= profile_.value_bytes; due_bytes_ -= profile_.value_bytes) {
    Overwrite(member, [](bool) {});
  }
  if (has_room() && tracker_->prng().OneIn(16)) {
    Put(member, "small/" + std::to_string(writes_), kSmallValueBytes, [](bool) {});
  }
  for (; has_room() && burst_puts_left_ > 0; --burst_puts_left_) {
    ++open_burst_puts_;
    Put(member, kBurstPrefix + std::to_string(writes_), profile_.value_bytes,
        [this](bool) { --open_burst_puts_; });
  }
}

void DiskClients::Overwrite(SimMember* member, std::function<void(bool)> done) {
  // After the first round the order is random, so that value files are left partly alive.
  const uint64_t key =
      overwrites_ < profile_.hot_keys ? overwrites_ : tracker_->prng().Below(profile_.hot_keys);
  ++overwrites_;
  Put(member, "hot/" + std::to_string(key), profile_.value_bytes, std::move(done));
}

void DiskClients::Put(SimMember* member, const std::string& key, size_t size_bytes,
                      std::function<void(bool)> done) {
  const uint64_t number = ++writes_;
  ++open_puts_[member];
  const auto end = [this, member, key, number, done](const node::ProposalOutcome* outcome) {
    --open_puts_[member];
    const kv::Outcome* const success = FindSuccess(outcome);
    if (success != nullptr && !key.starts_with(kBurstPrefix)) {
      const auto [newest, is_new] = acknowledged_.try_emplace(key);
      if (is_new) keys_.push_back(key);
      if (success->revision > newest->second.revision) newest->second = {number, success->revision};
    }
    const bool is_unknown = outcome == nullptr || std::holds_alternative<node::Unknown>(*outcome);
    if (success == nullptr && !is_unknown) refused_.insert(number);
    done(success != nullptr);
  };
  tracker_->Propose(
      member, {.operation = kv::PutOp{.key = key, .value = ValueOf(number, size_bytes)}}, end);
}

void DiskClients::BeginBurst(uint64_t size_bytes) {
  cluster_->Log("a burst of " + std::to_string(size_bytes / kMiB) + " MiB begins");
  burst_ = Burst::kWritten;
  burst_puts_left_ = size_bytes / profile_.value_bytes;
}

void DiskClients::EndBurst() {
  burst_puts_left_ = 0;
  if (burst_ == Burst::kWritten) burst_ = Burst::kEnded;
}

void DiskClients::DeleteBurst(SimMember* member) {
  burst_ = Burst::kDeleting;
  tracker_->Propose(
      member, {.operation = kv::DeleteRangeOp{.keys = kv::PrefixRange(kBurstPrefix)}},
      [this](const node::ProposalOutcome* outcome) {
        burst_ = FindSuccess(outcome) != nullptr ? Burst::kNone : Burst::kEnded;
        if (!has_burst()) cluster_->Log("the burst is deleted");
      },
      /*is_essential=*/true);
}

void DiskClients::Read(SimMember* member) {
  if (keys_.empty()) return;
  const std::string key = keys_[tracker_->prng().Below(keys_.size())];
  tracker_->Read(member, [this, key, before = acknowledged_[key]](const node::ReadOutcome* read) {
    const auto* view = std::get_if<std::shared_ptr<const kv::ReadView>>(read);
    if (view != nullptr) Check(**view, key, before);
  });
}

void DiskClients::Check(const kv::ReadView& view, const std::string& key,
                        const Write& acknowledged) {
  const auto found = view.Get(key, view.revision());
  if (!found.ok()) return tracker_->Report("values-intact", found.status().ToString());
  if (!found->has_value() || (*found)->mod < acknowledged.revision) {
    return tracker_->Report("no-write-lost", key + " lacks its write of revision " +
                                                 std::to_string(acknowledged.revision.value()));
  }
  const std::string& value = (*found)->value;
  uint64_t number = 0;
  std::memcpy(&number, value.data(), std::min(value.size(), sizeof(number)));
  const size_t size_bytes = key.starts_with("hot/") ? profile_.value_bytes : kSmallValueBytes;
  if (value != ValueOf(number, size_bytes) ||
      ((*found)->mod == acknowledged.revision) != (number == acknowledged.number)) {
    tracker_->Report("values-intact", key + " has a wrong value");
  }
  if (refused_.contains(number)) tracker_->Report("refused-is-void", key + " has a refused write");
}

void DiskClients::CheckAll(const kv::ReadView& view) {
  for (const auto& [key, write] : acknowledged_) Check(view, key, write);
  const auto burst = view.Range({.keys = kv::PrefixRange(kBurstPrefix)});
  if (!burst.ok() || !burst->kvs.empty()) {
    tracker_->Report("no-write-lost", "the deleted burst still has keys");
  }
}

}  // namespace keel::nodesim
