#include "server/space/space_keepers.h"

#include <limits>
#include <set>
#include <utility>

#include "raft/quorum.h"
#include "server/space/disk_space.h"

namespace keel::server {

void CheckOtherDisks(const node::NodeStatus& status, node::MemberProber* prober,
                     std::function<void(bool)> done) {
  struct Round {
    std::shared_ptr<const raft::Config> config;
    std::function<void(bool)> done;
    std::set<NodeId> with_room;
    std::set<NodeId> awaited;
    bool are_all_sent = false;

    void OnReply() {
      if (!are_all_sent || !done) return;
      const auto votes = raft::CountVotes(*config, [this](NodeId voter) {
        if (awaited.contains(voter)) return raft::Ballot::kMissing;
        return with_room.contains(voter) ? raft::Ballot::kYes : raft::Ballot::kNo;
      });
      if (votes == raft::VoteResult::kPending) return;
      std::exchange(done, nullptr)(votes == raft::VoteResult::kWon);
    }
  };
  if (status.config == nullptr || status.membership == nullptr) return done(false);
  auto round = std::make_shared<Round>();
  round->config = status.config;
  round->done = std::move(done);
  for (const raft::Member& voter : status.config->members()) {
    const node::MemberInfo* info = status.membership->Find(voter.id);
    if (!voter.IsVoter() || voter.id == status.id || info == nullptr) continue;
    round->awaited.insert(voter.id);
    prober->Probe(*info, [round, id = voter.id](Result<node::MemberDescription> reply) {
      const bool has_room = reply.ok() && reply->member == id && !reply->is_disk_low;
      if (has_room) round->with_room.insert(id);
      round->awaited.erase(id);
      round->OnReply();
    });
  }
  round->are_all_sent = true;
  round->OnReply();
}

void SpaceKeepers::Start(server_api::WriteAllowance* allowance) {
  auto_compaction_ = std::make_unique<AutoCompaction>(
      CompactionPlan::Options{.mode = config_.compaction_mode,
                              .retention_ms = config_.compaction_retention_ms,
                              .retention_revisions = config_.compaction_retention_revisions},
      AutoCompaction::Environment{
          .node = environment_.node, .clock = environment_.clock, .executor = environment_.client});
  auto_compaction_->Start();
  quota_ = std::make_unique<Quota>(QuotaOptions(allowance));
  quota_->Start();
  scrub_loop_ = std::make_unique<ScrubLoop>(
      ScrubLoop::Options{.executor = environment_.bulk,
                         .clock = environment_.clock,
                         .bytes_per_s = config_.scrub_bytes_per_s,
                         .view = [this] { return environment_.node->view(); }});
  scrub_loop_->Start();
}

Quota::Options SpaceKeepers::QuotaOptions(server_api::WriteAllowance* allowance) const {
  const auto check_others = [this](std::function<void(bool)> done) {
    environment_.core->Post([this, done = std::move(done)]() mutable {
      CheckOtherDisks(environment_.node->status(), environment_.prober, std::move(done));
    });
  };
  return {.node = environment_.node,
          .executor = environment_.client,
          .bulk = environment_.bulk,
          .pool = environment_.pool,
          .bytes = config_.quota_bytes,
          .files = environment_.disk,
          .directories = environment_.disk_directories,
          .on_disk_low = environment_.on_disk_low,
          .check_others = check_others,
          .allowance = allowance};
}

void SpaceKeepers::AddTo(admin::Page* page) const {
  scrub_loop_->AddTo(page);
  const uint64_t quota_bytes = quota_->BytesIn(*environment_.node->view());
  // Without a quota the metric is infinite, so that etcd's alerts, which divide the size by the
  // quota, never fire.
  page->Add(
      {"etcd_server_quota_backend_bytes",
       "Limit on the size of the state on disk in bytes; +Inf without a quota."},
      quota_bytes > 0 ? static_cast<double>(quota_bytes) : std::numeric_limits<double>::infinity());
  const Result<DiskRoom> disk = FindScarcestDisk(environment_.disk, environment_.disk_directories);
  if (disk.ok()) {
    page->Add({"keel_disk_available_bytes", "Free space on the disk of the data directory."},
              static_cast<double>(disk->available_bytes));
    page->Add({"keel_disk_available_bytes_min", "With less free space, the disk is nearly full."},
              static_cast<double>(disk->free_bytes_min));
  }
}

}  // namespace keel::server
