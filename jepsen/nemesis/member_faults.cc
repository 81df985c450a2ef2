// Replaces a member: the fault removes a member and its data and adds a new member at the same
// address.
//
// A membership change may have an unknown outcome, and the cluster rejects it while too few members
// are healthy. So the fault does not follow a fixed plan. It repeatedly reads the member list with
// a linearizable read and derives the next step from it, until the new member votes.
#include <algorithm>
#include <thread>

#include "api/etcdserverpb/cluster.pb.h"
#include "api/etcdserverpb/kv.pb.h"
#include "api/etcdserverpb/maintenance.pb.h"
#include "jepsen/cluster/pages.h"
#include "jepsen/nemesis/fault.h"
#include "jepsen/workload/workload.h"

namespace keel::jepsen {
namespace {

constexpr uint64_t kMemberRequestTimeoutUs = 1'000'000;
constexpr uint64_t kListTimeoutUs = 500'000;
constexpr uint64_t kMetricsTimeoutUs = 10'000'000;
constexpr auto kBetweenMemberTries = std::chrono::milliseconds(50);
constexpr auto kRemovalTimeout = std::chrono::milliseconds(3'000);

class Replacement {
 public:
  Replacement(FaultContext* arena, size_t node, uint64_t old_id)
      : arena_(arena), node_(node), old_id_(old_id) {}

  void LetReturn() { may_return_ = true; }
  // Returns whether the cluster can confirm its member list. Only then can it also change the list.
  [[nodiscard]] bool IsPossible() { return Members().has_value(); }
  [[nodiscard]] bool is_removed() const { return is_removed_; }
  // Returns whether a removal may have been accepted. It can then still take effect later, even if
  // the reply was an error.
  [[nodiscard]] bool was_called() const { return was_called_; }

  // Takes the next step. Returns true when the new member votes.
  Result<bool> Go() {
    const auto members = Members();
    if (!members) return false;
    const auto at = MemberAt(*members, node_);
    if (at != members->end() && at->id() == old_id_) return Remove();
    if (!is_removed_) {
      KEEL_RETURN_IF_ERROR(arena_->cluster()->Wipe(node_));
      if (arena_->shims() != nullptr) arena_->shims()->ForgetJournals(node_);
      is_removed_ = true;
    }
    if (!may_return_) return false;
    if (at == members->end()) return Add();
    std::vector<size_t> nodes;
    for (size_t i = 0; i < arena_->cluster()->size(); i++) {
      if (MemberAt(*members, i) != members->end()) nodes.push_back(i);
    }
    KEEL_RETURN_IF_ERROR(arena_->cluster()->Join(node_, nodes));
    WatchCatchingUp();
    if (at->name().empty() || !IsPromoted()) return false;
    arena_->cluster()->Readmit(node_);
    return true;
  }

 private:
  using Member = etcdserverpb::Member;

  // Finds the member with the peer URL of the node.
  [[nodiscard]] std::vector<Member>::const_iterator MemberAt(const std::vector<Member>& members,
                                                             size_t node) const {
    const std::string url = arena_->cluster()->PeerUrl(node);
    return std::find_if(members.begin(), members.end(), [&](const Member& member) {
      return std::find(member.peerurls().begin(), member.peerurls().end(), url) !=
             member.peerurls().end();
    });
  }

  Result<etcdserverpb::StatusResponse> StatusOf(size_t node) {
    return arena_->SendRequest<etcdserverpb::StatusResponse>(
        {.node = node,
         .path = "/etcdserverpb.Maintenance/Status",
         .timeout_us = kListTimeoutUs,
         .metadata = {}},
        etcdserverpb::StatusRequest());
  }

  // The new member may apply the log of the whole run, which takes minutes on a busy machine. Later
  // entries count only if its lag shrinks, or one that is never promoted would be awaited forever.
  void WatchCatchingUp() {
    if (backlog_end_ == 0) {
      if (const auto other = StatusOf(contacted_); other.ok()) backlog_end_ = other->raftindex();
    }
    // A new member refuses to tell its status until it has caught up, but it has metrics. They can
    // take seconds, so a later step collects them.
    if (!metrics_.valid()) {
      metrics_ =
          FetchPage(arena_->cluster()->DirectAddressOf(node_), "/metrics", kMetricsTimeoutUs);
    }
    if (metrics_.wait_for(std::chrono::seconds(0)) != std::future_status::ready) return;
    const std::string page = metrics_.get().value_or("");
    const uint64_t applied = ReadMetric(page, "etcd_server_proposals_applied_total");
    if (applied <= applied_) return;
    applied_ = applied;
    if (applied > backlog_end_) {
      const uint64_t committed = ReadMetric(page, "etcd_server_proposals_committed_total");
      const uint64_t lag = std::max(committed, applied) - applied;
      if (lag >= smallest_lag_) return;
      smallest_lag_ = lag;
    }
    arena_->NoteProgress();
  }

  // The member list shows a voter from the start. But until the promotion is committed, a majority
  // needs the old members, and none of them may lose data.
  bool IsPromoted() {
    const auto status = StatusOf(node_);
    if (!status.ok() || status->islearner()) return false;
    // The first write commits the promotion, and the second the end of a joint config.
    const etcdserverpb::PutRequest put = PutOf("/chaos/probe", "");
    const auto write = [&] {
      return Change<etcdserverpb::PutResponse>("/etcdserverpb.KV/Put", put).ok();
    };
    if (!write()) return false;
    return write();
  }

  // Sends the change to the node that has just confirmed the member list, because that node can
  // reach the leader.
  template <class Response, class Request>
  Result<Response> Change(std::string_view path, const Request& request) {
    return arena_->SendRequest<Response>(
        {.node = contacted_, .path = path, .timeout_us = kMemberRequestTimeoutUs, .metadata = {}},
        request);
  }

  std::optional<std::vector<Member>> Members() {
    etcdserverpb::MemberListRequest request;
    request.set_linearizable(true);
    const std::vector<size_t> running = arena_->cluster()->RunningNodes();
    const auto answers = arena_->QueryEach<etcdserverpb::MemberListResponse>(
        running,
        {.node = 0,
         .path = "/etcdserverpb.Cluster/MemberList",
         .timeout_us = kListTimeoutUs,
         .metadata = {}},
        request);
    for (size_t i = 0; i < running.size(); i++) {
      if (!answers[i].ok()) continue;
      contacted_ = running[i];
      return std::vector<Member>(answers[i]->members().begin(), answers[i]->members().end());
    }
    return std::nullopt;
  }

  // Remove and Add ignore the outcome, because the next member list shows it.
  Result<bool> Remove() {
    etcdserverpb::MemberRemoveRequest request;
    request.set_id(old_id_);
    const auto answer =
        Change<etcdserverpb::MemberRemoveResponse>("/etcdserverpb.Cluster/MemberRemove", request);
    was_called_ = was_called_ || answer.ok() || !CertainlyNotDone(answer.status());
    return false;
  }

  Result<bool> Add() {
    etcdserverpb::MemberAddRequest request;
    request.add_peerurls(arena_->cluster()->PeerUrl(node_));
    (void)Change<etcdserverpb::MemberAddResponse>("/etcdserverpb.Cluster/MemberAdd", request);
    return false;
  }

  FaultContext* const arena_;
  const size_t node_;
  const uint64_t old_id_;
  size_t contacted_ = 0;      // the node that returned the last member list
  uint64_t backlog_end_ = 0;  // the cluster's index when the new member started
  uint64_t applied_ = 0;      // by the new member
  uint64_t smallest_lag_ = UINT64_MAX;
  PendingPage metrics_;
  bool may_return_ = false;
  bool is_removed_ = false;
  bool was_called_ = false;
};

class Replace final : public Fault {
 public:
  Result<Effect> Start(FaultContext* arena, Prng* prng) override {
    Cluster* cluster = arena->cluster();
    const std::vector<size_t> victims = arena->Victims(1, prng);
    // The remaining members must still form a majority of the cluster.
    const size_t stay = cluster->RunningNodes().size() - 1;
    if (victims.empty() || stay <= (cluster->size() - 1) / 2 || cluster->MayEnd(victims[0])) {
      return Effect::kNothing;
    }
    const size_t node = victims[0];
    if (!cluster->MayLoseData(node)) return Effect::kNothing;
    const uint64_t id = arena->MemberId(node);
    if (id == 0) return Effect::kNothing;
    replacement_ = std::make_shared<Replacement>(arena, node, id);
    if (!replacement_->IsPossible()) return Effect::kNothing;
    cluster->Withdraw(node);
    KEEL_RETURN_IF_ERROR(AwaitRemoval());
    if (!replacement_->is_removed() && !replacement_->was_called()) {
      cluster->Readmit(node);
      return Effect::kNothing;
    }
    what_ = cluster->NameOf(node);
    arena->AddDeferredTask({.what = "replacing the member " + what_,
                            .work = [replacement = replacement_] { return replacement->Go(); }});
    if (replacement_->is_removed()) return Effect::kConfirmed;
    // The removal has an unknown outcome, so the deferred task finishes the replacement.
    replacement_->LetReturn();
    return Effect::kAttempted;
  }

  Status Stop(FaultContext* /*arena*/) override {
    replacement_->LetReturn();
    return {};
  }

 private:
  Status AwaitRemoval() {
    const auto deadline = std::chrono::steady_clock::now() + kRemovalTimeout;
    while (!replacement_->is_removed() && std::chrono::steady_clock::now() < deadline) {
      const auto done = replacement_->Go();
      if (!done.ok()) return done.status();
      std::this_thread::sleep_for(kBetweenMemberTries);
    }
    return {};
  }

  std::shared_ptr<Replacement> replacement_;
};

}  // namespace

std::unique_ptr<Fault> MakeReplace() { return std::make_unique<Replace>(); }

}  // namespace keel::jepsen
