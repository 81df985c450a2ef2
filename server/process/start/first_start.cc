#include "server/process/start/first_start.h"

#include <algorithm>
#include <chrono>
#include <future>
#include <map>
#include <memory>
#include <optional>

#include "base/text.h"
#include "base/timestamp.h"
#include "server/log/log.h"
#include "server/process/start/start_check.h"

namespace keel::server {

namespace {

constexpr uint64_t kIdentityRetryMs = 500;
constexpr int kIdentityTriesBeforeLog = 10;
constexpr uint64_t kWaitLogIntervalMs = 5'000;
// A member calls a missing peer at least this often.
constexpr std::chrono::seconds kCallersWait(3);

Status JoinAs(const Identity& identity, node::MemberFiles* files) {
  // A start that tried to create a cluster has drawn an id that nobody knows.
  if (identity.member != files->record().member) {
    KEEL_RETURN_IF_ERROR(files->ChangeId(identity.member));
  }
  node::MemberRecord record = files->record();
  record.cluster_id = identity.cluster_id;
  record.phase = node::MemberPhase::kMember;
  KEEL_LOG(kInfo, "joining").Id("cluster", record.cluster_id).Id("member", record.member);
  return files->Save(record);
}

std::string DescribeRestore(const restore::Target& target,
                            const std::vector<node::MemberInfo>& members) {
  std::vector<std::string> names;
  for (const node::MemberInfo& member : members) names.push_back(member.name);
  std::ranges::sort(names);
  using Kind = restore::Target::Kind;
  return (target.kind == Kind::kLatest ? "the newest moment"
          : target.kind == Kind::kTime ? "the moment " + FormatTimestamp(target.time_ms)
                                       : "revision " + std::to_string(target.revision.value())) +
         " for " + Join(names, ", ");
}

}  // namespace

Status FirstStart::BecomeMember(node::MemberFiles* files, std::string encryption_key) {
  encryption_key_ = std::move(encryption_key);
  if (files->record().phase == node::MemberPhase::kNew) restore_.Discard();
  if (files->record().phase < node::MemberPhase::kMember) {
    KEEL_RETURN_IF_ERROR(JoinOrFound(files));
  } else if (!config_.restore_from.empty()) {
    KEEL_LOG(kInfo, "restore_not_needed")
        .Text("reason", "this member has data, so it ignores --restore-from");
  }
  return restore_.Finish(files->record());
}

Status FirstStart::JoinOrFound(node::MemberFiles* files) {
  KEEL_RETURN_IF_ERROR(config_.initial_cluster_status);
  if (files->record().phase == node::MemberPhase::kNew && config_.joins) {
    KEEL_ASSIGN_OR_RETURN(const Identity identity, FindIdentity());
    return JoinAs(identity, files);
  }
  const std::vector<node::MemberInfo>& members = config_.initial_members;
  witnesses_ = members;
  const bool is_new = files->record().phase == node::MemberPhase::kNew;
  Status agreed = is_new ? RefuseRootPassword(config_) : Status();
  needs_operator_ = !agreed.ok();
  if (agreed.ok() && is_new && members.size() == 1) agreed = CheckNobodyCalls();
  if (agreed.ok()) agreed = Agree(members, files);
  if (agreed.code() != Code::kFailedPrecondition) return agreed;
  if (files->record().phase != node::MemberPhase::kNew) return agreed;
  restore_.Discard();
  // The cluster may be running, and waiting for a new member at this address. So a host with a new
  // disk needs no other flags than before.
  const Result<Identity> added = TryFindIdentity(witnesses_);
  if (added.ok()) return JoinAs(*added, files);
  return added.status().code() == Code::kUnavailable ? agreed : added.status();
}

// If a cluster has grown from this member, its flags name nobody whom it could ask after the loss
// of its disk. But the others keep calling its address. A caller that cannot be asked counts too.
Status FirstStart::CheckNobodyCalls() {
  if (!HasPublicPeerPort(config_)) return {};
  if (environment_.inbox->TakeFor(kCallersWait).has_value())
    return Cancelled("the process was asked to stop before this member had started its cluster");
  for (const node::MemberInfo& caller : environment_.early_callers()) {
    const Result<node::MemberDescription> description = Probe(caller);
    if (description.ok() && !CountsOnSelf(*description)) continue;
    witnesses_ = {caller};
    needs_operator_ = true;
    return FailedPrecondition(
        "a member of a running cluster, which gives its address as " + Join(caller.peer_urls, ",") +
        ", calls this one, so a new cluster would be a second one. If this member has lost its "
        "disk, run `keelctl member replace`, and start it with the flags that this prints. "
        "Otherwise stop the other member");
  }
  return {};
}

// The static bootstrap: all members agree on their ids before any of them votes.
Status FirstStart::Agree(const std::vector<node::MemberInfo>& members, node::MemberFiles* files) {
  node::Bootstrap::Options options;
  options.roles = environment_.roles;
  options.name = config_.name;
  options.program_version = config_.program_version;
  options.initial = members;
  options.files = files;
  options.member_prober = environment_.prober;
  options.on_unresponsive = [clock = environment_.clock, on_waiting = environment_.on_waiting,
                             on_needs_others = environment_.on_needs_others,
                             logged_ms = std::map<std::string, uint64_t>(),
                             began_ms = environment_.clock->MonotonicMs()](
                                const std::string& name, const Status& why) mutable {
    // Usually the members are started one after the other, so log a missing one only after some
    // time.
    uint64_t& last_ms = logged_ms.try_emplace(name, began_ms).first->second;
    const uint64_t now_ms = clock->MonotonicMs();
    if (now_ms < last_ms + kWaitLogIntervalMs) return;
    last_ms = now_ms;
    if (on_waiting) on_waiting();
    on_needs_others();
    KEEL_LOG(kWarning, "bootstrap_waits").Word("member", name).Text("reason", why.message());
  };
  KEEL_RETURN_IF_ERROR(node::Bootstrap::Validate(options));
  KEEL_LOG(kInfo, "bootstrap_begins").Number("members", options.initial.size());
  const bool restores =
      !config_.restore_from.empty() && files->record().phase == node::MemberPhase::kNew;
  if (restores) options.restore_plan = DescribeRestore(config_.restore_target, members);
  KEEL_RETURN_IF_ERROR(RunBootstrap(std::move(options)));
  if (restores) KEEL_RETURN_IF_ERROR(Restore(members, files));
  const node::MemberRecord& record = files->record();
  KEEL_LOG(kInfo, "bootstrap_done").Id("cluster", record.cluster_id).Id("member", record.member);
  return {};
}

Status FirstStart::Restore(const std::vector<node::MemberInfo>& members, node::MemberFiles* files) {
  witnesses_.clear();  // all have answered as new members
  const Status built = restore_.Build(members, files->record().member, encryption_key_);
  if (built.code() == Code::kCancelled) return built;
  // An outage of the storage, or a missing mount, may pass.
  needs_operator_ =
      !built.ok() && built.code() != Code::kUnavailable && built.code() != Code::kNotFound;
  // This code makes the member remove its new directory.
  if (!built.ok()) return FailedPrecondition("--restore-from: " + std::string(built.message()));
  if (const auto survivor = FindSurvivor(members); survivor.has_value()) {
    witnesses_ = {*survivor};
    needs_operator_ = true;
    return FailedPrecondition(
        "the cluster of the backup is still running: run `keelctl member replace` instead of "
        "restoring it");
  }
  return restore_.Save(files);
}

Status FirstStart::RunBootstrap(node::Bootstrap::Options options) {
  environment_.start_bootstrap(std::move(options), [inbox = environment_.inbox](Status status) {
    inbox->Put({Event::Kind::kBootstrapped, std::move(status)});
  });
  while (true) {
    Event event = environment_.inbox->Take();
    if (event.kind == Event::Kind::kSignal)
      return Cancelled("the process was asked to stop during the bootstrap");
    if (!event.status.ok()) return event.status;
    if (event.kind == Event::Kind::kBootstrapped) return {};
  }
}

Result<node::MemberDescription> FirstStart::Probe(const node::MemberInfo& member) {
  auto answer = std::make_shared<std::promise<Result<node::MemberDescription>>>();
  std::future<Result<node::MemberDescription>> future = answer->get_future();
  environment_.roles.node->Post([prober = environment_.prober, member, answer] {
    prober->Probe(member, [answer](Result<node::MemberDescription> description) {
      answer->set_value(std::move(description));
    });
  });
  return future.get();
}

JoiningMember FirstStart::Self() const {
  return {.name = config_.name,
          .peer_urls = config_.initial_advertise_peer_urls,
          .token = config_.token,
          .data_dir = environment_.absolute_data_dir,
          .has_own_ca = config_.has_own_ca(),
          .has_encryption_key = config_.has_encryption_key()};
}

bool FirstStart::CountsOnSelf(const node::MemberDescription& other) const {
  return other.cluster_token == config_.token &&
         FindSelf(other, Self()).status().code() != Code::kUnavailable;
}

// A cluster may have grown, so that --initial-cluster names none of the members that still run.
std::optional<node::MemberInfo> FirstStart::FindSurvivor(
    const std::vector<node::MemberInfo>& initial) {
  for (const node::MemberInfo& former : restore_.former_members()) {
    if (std::ranges::count(initial, former.peer_urls, &node::MemberInfo::peer_urls) > 0) continue;
    const Result<node::MemberDescription> description = Probe(former);
    if (description.ok() && CountsOnSelf(*description)) return former;
  }
  return std::nullopt;
}

Result<Identity> FirstStart::FindIdentity() {
  // The first host got its data directory from keelctl, and its flags name no other member.
  if (config_.has_own_ca() && config_.initial_members.size() == 1)
    return RefuseLostMember(config_.name);
  for (int attempt = 1;; ++attempt) {
    Result<Identity> found = TryFindIdentity(config_.initial_members);
    if (found.ok() || found.status().code() != Code::kUnavailable) return found;
    if (attempt == kIdentityTriesBeforeLog) environment_.on_needs_others();
    if (attempt % kIdentityTriesBeforeLog == 1) {
      KEEL_LOG(kWarning, "join_waits").Text("reason", found.status().message());
    }
    const std::optional<Event> event =
        environment_.inbox->TakeFor(std::chrono::milliseconds(kIdentityRetryMs));
    if (event.has_value())
      return Cancelled("the process was asked to stop before this member had joined the cluster");
  }
}

Result<Identity> FirstStart::TryFindIdentity(const std::vector<node::MemberInfo>& members) {
  Status why = Unavailable("--initial-cluster contains no other member: add one that is running");
  for (const node::MemberInfo& member : members) {
    if (member.name == config_.name) continue;
    const Result<node::MemberDescription> description = Probe(member);
    if (!description.ok()) {
      why = Unavailable("the member " + member.name + ": " +
                        std::string(description.status().message()));
      continue;
    }
    KEEL_RETURN_IF_ERROR(
        node::CheckVersion(description->config, config_.program_version.version_max).status());
    Result<Identity> found = FindSelf(*description, Self());
    if (found.ok() || found.status().code() != Code::kUnavailable) return found;
    why = found.status();
  }
  return why;
}

}  // namespace keel::server
