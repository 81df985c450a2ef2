// The first start of a static cluster: its members exchange their ids and agree on them before any
// of them votes.
//
// Each member draws its id at random, so --initial-cluster gives only names and addresses. The
// members agree in two steps, and each saves its new phase to disk before it reports it. First,
// once all initial members have reported that they are new, a member saves all their ids and is
// *prepared*. Second, once all have reported that they are prepared with the same ids, it becomes a
// *member* and may run. So no two members ever run with different ids. If a member loses its
// directory after it was prepared, it is refused, and its operator is told to replace it (pitfall
// 54).
//
// Members that restore a backup agree on nothing. The first one by name waits until all have
// answered as new members, and then restores a cluster which the others join. Those wait until it
// runs.
//
// Bootstrap owns only the replies that it has received. It runs on the node role and writes to the
// data directory on the WAL role. Destroy it after the roles have ended.
#pragma once

#include <functional>
#include <map>
#include <optional>
#include <string>
#include <vector>

#include "base/once_callback.h"
#include "server/node/members/membership.h"
#include "server/node/messages/roles.h"
#include "server/node/storage/member_files.h"

namespace keel::node {

// How a member describes itself to others, before the cluster runs and whenever they ask later.
struct MemberDescription {
  std::string cluster_token;
  uint64_t cluster_id = 0;  // 0: the members have not agreed on it yet
  NodeId member;
  std::string name;
  MemberPhase phase = MemberPhase::kNew;
  bool has_encryption_at_rest = false;  // the setting of the cluster
  std::vector<std::string> client_urls;
  // The config and membership of a running member, encoded as the payload of a config entry.
  // Members that join the cluster use it.
  std::string config;
  std::string report;  // an encoded api::MemberReport, for the console; may be empty
  uint32_t version_max = kClusterVersionMax;  // the newest cluster version that it supports
  std::string restore_plan = {};              // see Bootstrap::Options
  std::string backup_keys = {};               // a secret: see server::BackupKeys

  friend bool operator==(const MemberDescription&, const MemberDescription&) = default;
};
[[nodiscard]] MemberDescription DescribeMember(const MemberRecord& record, const MemberInfo& self,
                                               const ProgramVersion& program_version);
[[nodiscard]] std::string EncodeMemberDescription(const MemberDescription& description);
[[nodiscard]] std::optional<MemberDescription> DecodeMemberDescription(std::string_view bytes);

// For commands in error messages: returns " --endpoints=" with a client URL of the member, or an
// empty string if it has none.
[[nodiscard]] std::string EndpointsFlagOf(const MemberDescription& running);

// Asks the member at one of `peer`'s addresses to describe itself. It is called on the node role,
// and calls `done` once, also there. If no address answers, `done` gets an error, and Bootstrap
// asks again later.
class MemberProber {
 public:
  MemberProber() = default;
  MemberProber(const MemberProber&) = delete;
  MemberProber& operator=(const MemberProber&) = delete;
  virtual ~MemberProber() = default;
  virtual void Probe(const MemberInfo& peer, OnceCallback<Result<MemberDescription>> done) = 0;
};

class Bootstrap {
 public:
  struct Options {
    Roles roles;
    std::string name;  // the name of this member
    ProgramVersion program_version;
    // The names and peer addresses of all initial members, this one included, without ids. The
    // members report their client URLs themselves.
    std::vector<MemberInfo> initial;
    uint64_t retry_us = 200'000;
    MemberFiles* files = nullptr;
    MemberProber* member_prober = nullptr;
    // Called on the node role with the reason when a member does not answer, or is a step behind.
    // Bootstrap asks that member again, and waits until all members have answered. May be null.
    std::function<void(const std::string& name, const Status& why)> on_unresponsive;

    // Not empty for a new member that restores a backup. It describes the moment and the members,
    // and must be the same on all. Start() then promises nothing: on the first member it ends with
    // OK when that may restore, and on the others with the error that the cluster already runs.
    std::string restore_plan = {};
  };
  // Returns INVALID_ARGUMENT if the options contradict each other.
  [[nodiscard]] static Status Validate(const Options& options);
  explicit Bootstrap(Options options);

  // Calls `done` once, on the node role: with OK when this member's phase is kMember, or with an
  // error if it can never get there, which says what to do.
  void Start(OnceCallback<Status> done);
  // Returns the description that other members get when they ask this one.
  [[nodiscard]] MemberDescription DescribeSelf() const;
  // Returns a sentence for clients that names the members which do not answer.
  [[nodiscard]] std::string ExplainWait() const;

 private:
  void ProbeAll();
  void OnReply(const std::string& name, const Result<MemberDescription>& reply);
  void CheckReplies();
  [[nodiscard]] Status CheckCanSucceed() const;
  [[nodiscard]] Status CheckSamePlan(const std::string& name, const MemberDescription& reply) const;
  // Returns the name of the member that restores the backup; empty if there is none.
  [[nodiscard]] std::string Restorer() const;
  [[nodiscard]] bool IsBehind(const MemberDescription& other) const;
  [[nodiscard]] bool AllHaveReached(MemberPhase phase) const;
  [[nodiscard]] MemberRecord MakePreparedRecord() const;
  [[nodiscard]] MemberInfo Self() const;
  void Save(MemberRecord record);
  void Finish(Status status);

  const Options options_;
  MemberRecord record_;  // as saved on disk
  std::map<std::string, MemberDescription> replies_;
  size_t replies_missing_ = 0;
  OnceCallback<Status> done_;
};

}  // namespace keel::node
