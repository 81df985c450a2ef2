#include "server/process/readiness.h"

#include <memory>
#include <variant>

#include "net/io/unix_socket.h"
#include "server/log/log.h"

namespace keel::server {

namespace {

constexpr uint64_t kReadyRetryUs = 20'000;

// For a unit with Type=notify, such as etcd's, systemd needs these messages. Otherwise it stops the
// process after a timeout.
void NotifySystemd(net::EventLoop* loop, const std::string& notify_socket, const char* message) {
  if (notify_socket.empty()) return;
  const Status sent = net::SendToUnixSocket(loop, notify_socket, message);
  if (!sent.ok()) {
    KEEL_LOG(kWarning, "systemd_not_notified").Text("reason", sent.message());
  }
}

bool WaitsForOthers(const node::NodeStatus& status) {
  const bool can_lead_alone = status.config != nullptr && status.config->VoterCount() == 1 &&
                              status.config->IsVoter(status.id) &&
                              status.health == raft::Health::kWhole;
  return !status.had_leader_lately && !can_lead_alone;
}

}  // namespace

void Readiness::EndSystemdStart(net::EventLoop* loop, const std::string& notify_socket) {
  if (!has_notified_.exchange(true)) NotifySystemd(loop, notify_socket, "READY=1");
}

bool IsJoining(const node::NodeStatus& status) {
  const node::MemberInfo* info = status.membership->Find(status.id);
  const raft::Member* self = status.config == nullptr ? nullptr : status.config->Find(status.id);
  return info == nullptr || info->name.empty() || self == nullptr || self->promote_when_caught_up ||
         (info->votes_once_started && !self->IsVoter());
}

void Readiness::Start(node::Node* node, net::EventLoop* loop, const std::string& notify_socket) {
  const uint64_t steps = node->operations().apply_steps.value();
  node->Read([=, this](const node::ReadOutcome& outcome, const node::ReadTimes&) {
    const bool has_read = std::holds_alternative<std::shared_ptr<const kv::ReadView>>(outcome);
    loop->Post([=, this] {
      const node::NodeStatus status = node->status();
      if (!has_read && node->operations().apply_steps.value() > steps) {
        NotifySystemd(loop, notify_socket, "EXTEND_TIMEOUT_USEC=90000000");
      }
      // Without a leader, the read has failed after five seconds.
      if (!has_read && WaitsForOthers(status) && phase_ == Phase::kStarting) {
        EndSystemdStart(loop, notify_socket);
      }
      if (!has_read || !node->holds_state() || !status.had_leader_lately || IsJoining(status)) {
        loop->PostAfter(kReadyRetryUs, [=, this] { Start(node, loop, notify_socket); });
        return;
      }
      Phase starting = Phase::kStarting;
      if (!phase_.compare_exchange_strong(starting, Phase::kReady)) return;
      KEEL_LOG(kInfo, "ready").Text("msg", "ready to serve client requests");
      EndSystemdStart(loop, notify_socket);
    });
  });
}

}  // namespace keel::server
