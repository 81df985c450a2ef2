#include "jepsen/chaos/monitor.h"

#include <sys/wait.h>

#include <csignal>
#include <optional>
#include <utility>

#include "api/etcdserverpb/maintenance.pb.h"

namespace keel::jepsen {
namespace {

constexpr uint64_t kSampleIntervalUs = 20'000;
constexpr uint64_t kSampleTimeoutUs = 1'000'000;
constexpr int64_t kPauseNsMin = 50'000'000;
// Counting ticks instead of time keeps a pause of this tool from being blamed on the members.
constexpr int kTicksWithoutReplyMax = 10;

// Returns nothing if the process runs. WNOWAIT leaves its exit status for the cluster.
std::optional<MemberState> StateOfProcess(pid_t process) {
  siginfo_t info{};
  const int options = WEXITED | WSTOPPED | WNOHANG | WNOWAIT;
  if (process == 0 || ::waitid(P_PID, process, &info, options) != 0) return MemberState::kDown;
  if (info.si_pid == 0) return std::nullopt;
  return info.si_code == CLD_STOPPED ? MemberState::kFrozen : MemberState::kDown;
}

MemberState RoleIn(const etcdserverpb::StatusResponse& status) {
  if (status.leader() == 0) return MemberState::kNoLeader;
  return status.leader() == status.header().member_id() ? MemberState::kLeader
                                                        : MemberState::kFollower;
}

}  // namespace

Monitor::Monitor(Cluster* cluster)
    : network_(cluster->network()),
      is_attached_(!cluster->options().attached.empty()),
      members_(cluster->size()) {
  for (size_t i = 0; i < members_.size(); i++) {
    const net::AsioChannelOptions options{.address = cluster->DirectAddressOf(i),
                                          .connect_timeout_us = kSampleTimeoutUs,
                                          .backoff_us_min = kSampleIntervalUs,
                                          .backoff_us_max = kSampleIntervalUs};
    members_[i].channel = std::make_unique<net::AsioChannel>(network_->executor(), options);
    history_.names.push_back(is_attached_ ? options.address.ToString() : cluster->NameOf(i));
  }
  network_->Run([this] { Tick(); });
}

// The callbacks of cancelled calls use the other fields.
Monitor::~Monitor() {
  for (Member& member : members_) member.channel.reset();
}

int64_t Monitor::NowNs() const {
  return static_cast<int64_t>(network_->clock().MonotonicUs()) * 1000;
}

void Monitor::Tick() {
  const int64_t due_ns = ticked_ns_ + static_cast<int64_t>(kSampleIntervalUs) * 1000;
  ticked_ns_ = NowNs();
  if (ticked_ns_ - due_ns >= kPauseNsMin) history_.pauses.emplace_back(due_ns, ticked_ns_);
  for (Member& member : members_) {
    if (++member.ticks_without_reply > kTicksWithoutReplyMax) member.reply = {};
    member.channel->Connect();
    const bool is_ready = member.channel->state() == net::AsioChannel::State::kReady;
    if (is_ready && !member.is_waiting) RequestStatus(&member);
  }
  Sample();
  network_->executor()->PostAfter(kSampleIntervalUs, [this] { Tick(); });
}

void Monitor::RequestStatus(Member* member) {
  net::CallOptions options;
  options.path = "/etcdserverpb.Maintenance/Status";
  options.timeout_us = kSampleTimeoutUs;
  member->is_waiting = true;
  net::CallUnary(member->channel.get(), std::move(options), Payload::Of(std::string()),
                 [this, member](const net::UnaryResult& result) {
                   member->is_waiting = false;
                   etcdserverpb::StatusResponse status;
                   if (!result.status.ok() || !status.ParseFromString(result.response)) return;
                   member->ticks_without_reply = 0;
                   MemberSample reply{.state = RoleIn(status), .term = status.raftterm()};
                   if (std::exchange(member->reply, reply) != reply) Sample();
                 });
}

void Monitor::Sample() {
  ClusterSample sample{.time_ns = NowNs()};
  for (size_t i = 0; i < members_.size(); i++) {
    const auto stopped = is_attached_ ? std::nullopt : StateOfProcess(network_->processes()[i]);
    if (stopped == MemberState::kDown) members_[i].reply = {};
    MemberSample member = stopped ? MemberSample{.state = *stopped} : members_[i].reply;
    for (size_t other = 0; other < members_.size(); other++) {
      if (other != i && !network_->links().AreConnected(i, other)) member.cut_from.push_back(other);
    }
    member.is_cut_from_clients = !network_->links().AreConnected(i, network_->links().clients());
    sample.members.push_back(std::move(member));
  }
  if (history_.samples.empty() || history_.samples.back().members != sample.members) {
    history_.samples.push_back(std::move(sample));
  }
}

}  // namespace keel::jepsen
