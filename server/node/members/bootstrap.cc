#include "server/node/members/bootstrap.h"

#include <algorithm>
#include <set>
#include <utility>

#include "api/keel/peer.pb.h"
#include "base/check.h"
#include "base/checksum.h"
#include "base/coding.h"
#include "base/text.h"

namespace keel::node {

namespace {

constexpr uint32_t kStartFormat = 1;

Status RefuseEmptyMember(const MemberInfo& self, const MemberDescription& running) {
  const std::string url = self.peer_urls.empty() ? "PEER-URL" : self.peer_urls.front();
  const std::string endpoints = EndpointsFlagOf(running);
  return FailedPrecondition(
      "the cluster is already running, and this member's data directory is empty: if the cluster "
      "still lists this member, run `keelctl member replace " +
      self.name + " " + url + endpoints + "`, otherwise `keelctl member add " + self.name +
      " --peer-urls=" + url + endpoints + "`; then start keeld again with the same flags");
}

constexpr char kWhyBehind[] =
    "it answers, but is still restoring or waits for another member: read its log, and check that "
    "all members have the same --initial-cluster";

}  // namespace

MemberDescription DescribeMember(const MemberRecord& record, const MemberInfo& self,
                                 const ProgramVersion& program_version) {
  return {.cluster_token = record.cluster_token,
          .cluster_id = record.cluster_id,
          .member = record.member,
          .name = self.name,
          .phase = record.phase,
          .client_urls = self.client_urls,
          .version_max = program_version.version_max};
}

std::string EncodeMemberDescription(const MemberDescription& description) {
  peer::MemberDescription message;
  message.set_version(kStartFormat);
  message.set_cluster_token(description.cluster_token);
  message.set_cluster_id(description.cluster_id);
  message.set_member(description.member.value());
  message.set_name(description.name);
  message.set_phase(static_cast<uint32_t>(description.phase));
  message.set_has_encryption_at_rest(description.has_encryption_at_rest);
  message.set_config(description.config);
  message.set_version_max(description.version_max);
  message.set_report(description.report);
  message.set_restore_plan(description.restore_plan);
  message.set_backup_keys(description.backup_keys);
  for (const std::string& url : description.client_urls) message.add_client_urls(url);
  return message.SerializeAsString();
}

std::optional<MemberDescription> DecodeMemberDescription(std::string_view bytes) {
  constexpr size_t kBytesMax = 256 << 10;
  peer::MemberDescription message;
  if (bytes.size() > kBytesMax ||
      !message.ParseFromArray(bytes.data(), static_cast<int>(bytes.size()))) {
    return std::nullopt;
  }
  const bool is_phase = message.phase() >= static_cast<uint32_t>(MemberPhase::kNew) &&
                        message.phase() <= static_cast<uint32_t>(MemberPhase::kMember);
  if (message.version() != kStartFormat || !is_phase || message.member() == 0) return std::nullopt;
  return MemberDescription{
      .cluster_token = message.cluster_token(),
      .cluster_id = message.cluster_id(),
      .member = NodeId(message.member()),
      .name = message.name(),
      .phase = static_cast<MemberPhase>(message.phase()),
      .has_encryption_at_rest = message.has_encryption_at_rest(),
      .client_urls = {message.client_urls().begin(), message.client_urls().end()},
      .config = message.config(),
      .report = message.report(),
      .version_max = message.version_max(),
      .restore_plan = message.restore_plan(),
      .backup_keys = message.backup_keys()};
}

std::string EndpointsFlagOf(const MemberDescription& running) {
  return running.client_urls.empty() ? "" : " --endpoints=" + running.client_urls.front();
}

Status Bootstrap::Validate(const Options& options) {
  std::set<std::string> names;
  for (const MemberInfo& member : options.initial) {
    if (!names.insert(member.name).second) {
      return InvalidArgument("--initial-cluster contains the name " + member.name +
                             " twice: give each member a different name");
    }
  }
  if (!names.contains(options.name)) {
    return InvalidArgument("--initial-cluster does not contain this member's name, " +
                           options.name + ": correct --name or --initial-cluster");
  }
  return {};
}

Bootstrap::Bootstrap(Options options)
    : options_(std::move(options)), record_(options_.files->record()) {}

MemberInfo Bootstrap::Self() const {
  for (const MemberInfo& member : options_.initial) {
    if (member.name == options_.name) return member;
  }
  return {.name = options_.name};
}

MemberDescription Bootstrap::DescribeSelf() const {
  MemberDescription description = DescribeMember(record_, Self(), options_.program_version);
  description.restore_plan = options_.restore_plan;
  return description;
}

std::string Bootstrap::ExplainWait() const {
  std::vector<std::string> missing;
  for (const MemberInfo& member : options_.initial) {
    if (member.name == options_.name || replies_.contains(member.name)) continue;
    missing.push_back(member.name + " at " + Join(member.peer_urls, ","));
  }
  const std::string start = "the new cluster has not started yet: member " + options_.name;
  for (const auto& [name, reply] : replies_) {
    if (missing.empty() && IsBehind(reply)) {
      return start + " waits for " + name + "; " + kWhyBehind;
    }
  }
  if (missing.empty()) return start + " has found all other members, and is starting";
  return start + " waits for " + Join(missing, " and ") +
         "; a first start needs every member of --initial-cluster, so start the missing ones, or "
         "check the network to them";
}

void Bootstrap::Start(OnceCallback<Status> done) {
  options_.roles.node->Post([this, done = std::move(done)]() mutable {
    done_ = std::move(done);
    const Status valid = Validate(options_);
    if (!valid.ok()) return Finish(valid);
    if (record_.phase == MemberPhase::kMember) return Finish({});
    ProbeAll();
  });
}

void Bootstrap::ProbeAll() {
  replies_missing_ = options_.initial.size() - 1;
  if (replies_missing_ == 0) return CheckReplies();
  for (const MemberInfo& member : options_.initial) {
    if (member.name == options_.name) continue;
    options_.member_prober->Probe(
        member, [this, name = member.name](const Result<MemberDescription>& reply) {
          OnReply(name, reply);
        });
  }
}

void Bootstrap::OnReply(const std::string& name, const Result<MemberDescription>& reply) {
  // A member may have changed since its last reply, so only the newest reply counts.
  replies_.erase(name);
  if (reply.ok()) {
    replies_.emplace(name, *reply);
    if (options_.on_unresponsive && IsBehind(*reply)) {
      options_.on_unresponsive(name, Unavailable(kWhyBehind));
    }
  } else if (options_.on_unresponsive) {
    options_.on_unresponsive(name, reply.status());
  }
  if (--replies_missing_ == 0) CheckReplies();
}

// Takes at most one step per round, and saves it before the member reports it in the next round.
void Bootstrap::CheckReplies() {
  if (!done_) return;
  if (const Status never = CheckCanSucceed(); !never.ok()) return Finish(never);
  if (record_.phase == MemberPhase::kNew && AllHaveReached(MemberPhase::kNew)) {
    if (Restorer().empty()) return Save(MakePreparedRecord());
    if (Restorer() == options_.name) return Finish({});
  }
  if (record_.phase == MemberPhase::kPrepared && AllHaveReached(MemberPhase::kPrepared)) {
    MemberRecord member = record_;
    member.phase = MemberPhase::kMember;
    return Save(std::move(member));
  }
  options_.roles.node->PostAfter(options_.retry_us, [this] { ProbeAll(); });
}

bool Bootstrap::AllHaveReached(MemberPhase phase) const {
  return replies_.size() + 1 == options_.initial.size() &&
         std::all_of(replies_.begin(), replies_.end(),
                     [phase](const auto& reply) { return reply.second.phase >= phase; });
}

std::string Bootstrap::Restorer() const {
  if (options_.restore_plan.empty()) return "";
  return std::ranges::min(options_.initial, {}, &MemberInfo::name).name;
}

// Returns whether this member waits for a step of the other one.
bool Bootstrap::IsBehind(const MemberDescription& other) const {
  return other.phase == MemberPhase::kNew &&
         (record_.phase != MemberPhase::kNew || other.name == Restorer());
}

Status Bootstrap::CheckSamePlan(const std::string& name, const MemberDescription& reply) const {
  if (reply.restore_plan == options_.restore_plan) return {};
  if (reply.restore_plan.empty() || options_.restore_plan.empty()) {
    return FailedPrecondition(
        "the member " + name + (reply.restore_plan.empty() ? " lacks" : " has") +
        " --restore-from, unlike this one: set it on all initial members, or on none");
  }
  return FailedPrecondition("the member " + name + " expects " + reply.restore_plan +
                            ", but this one " + options_.restore_plan +
                            ": give all members the same --initial-cluster and the same moment");
}

Status Bootstrap::CheckCanSucceed() const {
  // This comes first, because its advice also holds if another member has the wrong flags.
  for (const auto& [name, reply] : replies_) {
    const bool is_running = reply.phase == MemberPhase::kMember && reply.name == name &&
                            reply.cluster_token == record_.cluster_token;
    if (is_running && record_.phase == MemberPhase::kNew) return RefuseEmptyMember(Self(), reply);
  }
  const MemberRecord prepared = MakePreparedRecord();
  const ConfigAndMembers agreed = DecodeConfigEntry(record_.config);
  for (const auto& [name, reply] : replies_) {
    const std::string member_name = "the member " + name;
    if (reply.cluster_token != record_.cluster_token) {
      return FailedPrecondition(member_name + " belongs to the cluster with token \"" +
                                reply.cluster_token + "\", this member to \"" +
                                record_.cluster_token +
                                "\": set the same --initial-cluster-token on both");
    }
    if (reply.name != name) {
      return FailedPrecondition(member_name + " reports the name " + reply.name +
                                ": correct the addresses in --initial-cluster");
    }
    if (record_.phase == MemberPhase::kNew) {
      KEEL_RETURN_IF_ERROR(CheckSamePlan(name, reply));
      const bool knows_all = replies_.size() + 1 == options_.initial.size();
      if (reply.phase == MemberPhase::kPrepared && knows_all &&
          reply.cluster_id != prepared.cluster_id) {
        return FailedPrecondition(
            member_name +
            " has agreed on other member ids, because a data directory was lost while the cluster "
            "was being created: empty the directories of all initial members and start again");
      }
      continue;
    }
    const MemberInfo* known = nullptr;
    for (const MemberInfo& member : agreed.membership->members()) {
      if (member.name == name) known = &member;
    }
    const bool is_same = known != nullptr && known->id == reply.member &&
                         (reply.cluster_id == 0 || reply.cluster_id == record_.cluster_id);
    if (!is_same) {
      return FailedPrecondition(
          member_name +
          " has another id than the members agreed on, because its data directory was lost: empty "
          "the directories of all initial members and start again");
    }
  }
  return {};
}

MemberRecord Bootstrap::MakePreparedRecord() const {
  std::vector<MemberInfo> members = options_.initial;
  std::vector<NodeId> ids;
  std::string identity = record_.cluster_token;
  ClusterVersion version{.number = options_.program_version.version_max,
                         .program_version = options_.program_version.name};
  for (MemberInfo& member : members) {
    const auto reply = replies_.find(member.name);
    if (reply != replies_.end()) {
      member.id = reply->second.member;
      member.client_urls = reply->second.client_urls;
      version.number = std::min(version.number, reply->second.version_max);
    }
    if (member.name == options_.name) member.id = record_.member;
    ids.push_back(member.id);
  }
  const Membership membership(std::move(members), version);
  // The hash covers the version, ids and names, but not addresses, which can be written in several
  // ways.
  AppendFixed64(&identity, version.number);
  for (const MemberInfo& member : membership.members()) {
    AppendFixed64(&identity, member.id.value());
    AppendLengthPrefixed(&identity, member.name);
  }
  MemberRecord record = record_;
  record.phase = MemberPhase::kPrepared;
  record.cluster_id = std::max<uint64_t>(1, Checksum(identity));
  record.config = raft::Config::OfVoters(ids).Encode(membership.Encode());
  return record;
}

void Bootstrap::Save(MemberRecord record) {
  options_.roles.wal->Post([this, record = std::move(record)] {
    const Status saved = options_.files->Save(record);
    options_.roles.node->Post([this, record, saved] {
      if (!saved.ok()) return Finish(saved);
      record_ = record;
      if (record_.phase == MemberPhase::kMember) return Finish({});
      ProbeAll();
    });
  });
}

void Bootstrap::Finish(Status status) {
  if (done_) std::move(done_)(std::move(status));
}

}  // namespace keel::node
