// The state of all members of a cluster at one moment. status, top and doctor show it.
//
// All advertised addresses and all given endpoints are queried in parallel. Each reply belongs to
// the member whose id it contains. A member that does not answer is listed with the reason. A plain
// value after it has been collected.
#pragma once

#include <cstdint>
#include <optional>
#include <string>
#include <string_view>
#include <vector>

#include "api/etcdserverpb/cluster.pb.h"
#include "api/etcdserverpb/maintenance.pb.h"
#include "tools/keelctl/calls/calls.h"
#include "tools/keelctl/calls/metrics.h"

namespace keel::ctl {

struct SurveyedMember {
  etcdserverpb::Member member;  // has no id if the member list could not be read
  // The address at which the member answers, otherwise the one that it advertises; empty if it has
  // none yet.
  std::string endpoint;
  bool answers = false;
  std::string reason;  // why the member does not reply
  double answered_in_ms = 0;
  etcdserverpb::StatusResponse status;
  Metrics metrics;  // empty if they could not be read
  // The difference between its wall clock and ours in seconds, if it is known. The error is at most
  // `clock_error_seconds`.
  std::optional<double> clock_ahead_seconds;
  double clock_error_seconds = 0;

  [[nodiscard]] bool leads() const {
    return answers && status.leader() != 0 && status.leader() == status.header().member_id();
  }
  [[nodiscard]] std::string name() const;
  // The newest cluster version that the member supports; 0 if it is unknown.
  [[nodiscard]] uint32_t version_max() const;
};

struct Survey {
  std::vector<SurveyedMember> members;
  bool has_list = false;
  // Replies from other clusters at given endpoints or advertised addresses.
  std::vector<SurveyedMember> foreign_endpoints;
  std::vector<etcdserverpb::AlarmMember> alarms;
  // The duration of a linearizable read; nothing, with the reason, if it failed.
  std::optional<double> read_ms;
  std::string read_reason;

  // Returns the leader if it answers, otherwise null.
  [[nodiscard]] const SurveyedMember* leader() const;
  // Returns whether any member that answers knows a leader. The leader itself may not be reachable
  // from here.
  [[nodiscard]] bool HasLeader() const;
  // Returns whether the member answers or is connected to another one that answers.
  [[nodiscard]] bool IsUp(const SurveyedMember& member) const;
  // Returns whether the member does not answer and the members that do are not connected to it.
  // Returns false if no member provides metrics, because then it is unknown.
  [[nodiscard]] bool IsDown(const SurveyedMember& member) const;
  // Returns whether a new member runs, but has not yet received enough of the data to serve
  // clients.
  [[nodiscard]] bool IsJoining(const SurveyedMember& member) const {
    return member.endpoint.empty() && IsUp(member);
  }
  [[nodiscard]] size_t voters() const;
  [[nodiscard]] size_t voters_up() const;
  // Returns whether the linearizable read succeeded or more than half of the voters are up.
  [[nodiscard]] bool HasQuorum() const;
  // Returns whether the member has no room for the leader's data, or waits for a snapshot.
  [[nodiscard]] bool LacksData(const SurveyedMember& member) const;
  // Returns whether writes wait because the voters that are up are a majority only with such ones.
  [[nodiscard]] bool AwaitsData() const;
  // Returns the id of the cluster that has replaced this one, or an empty text.
  [[nodiscard]] std::string ReplacedBy() const;
  // Returns whether any member reports a value other than 0.
  [[nodiscard]] bool HasMetric(std::string_view name) const;
  // Hosts join such a cluster with `keelctl cluster join`.
  [[nodiscard]] bool HasOwnCa() const { return HasMetric("keel_own_ca"); }
  // Returns the newest cluster version that a member reports; 0 if none does.
  [[nodiscard]] uint32_t ClusterVersion() const;
};

// Returns UNAVAILABLE if no endpoint answers.
[[nodiscard]] Result<Survey> CollectSurvey(Calls& calls);

// The size of the live keys, and the quota for it (0: none).
[[nodiscard]] double UsedBytes(const SurveyedMember& member);
[[nodiscard]] double QuotaBytes(const SurveyedMember& member);

}  // namespace keel::ctl
