#include "tools/keelctl/standby/copier.h"

#include <algorithm>
#include <string>
#include <utility>

#include "api/errors/list.h"
#include "base/text.h"
#include "tools/keelctl/calls/interrupt.h"
#include "tools/keelctl/calls/methods.h"
#include "tools/keelctl/cli/progress.h"
#include "tools/keelctl/standby/login.h"
#include "tools/keelctl/standby/rule_copier.h"
#include "tools/keelctl/text/go_text.h"
#include "tools/keelctl/text/units.h"

namespace keel::ctl {
namespace {

constexpr const char* kPromoted = "the standby has been promoted";
constexpr std::chrono::seconds kFollowRound(1);
constexpr std::chrono::milliseconds kCopyRetryDelay(250);
constexpr uint64_t kEndedTtl = 1;
constexpr std::chrono::minutes kTtlsValid(1);
constexpr const char* kStartAgain =
    ": stop the standby, delete its data directories, and start again";

// A member may be restarting, another copier may have been faster, or the users may have changed.
// If the source is fenced, the standby is about to be promoted.
bool IsWorthRetrying(const Status& status) {
  return status.code() == Code::kUnavailable || status.code() == Code::kDeadlineExceeded ||
         status.code() == Code::kUnauthenticated || HasReason(status, ApiError::kTooManyRequests) ||
         HasReason(status, ApiError::kShortOfSpace) ||
         HasReason(status, ApiError::kStandbyHasMoved) ||
         HasReason(status, ApiError::kNotStandby) || HasReason(status, ApiError::kFenced) ||
         HasReason(status, ApiError::kAuthOldRevision);
}

bool IsEnabled(const kv::CopiedAuth& auth) {
  return !auth.ops.empty() && auth.ops.back().action == kv::AuthAction::kEnable;
}

// This pass also finds damage in the image before anything is sent.
Result<uint64_t> CountVersions(const backup::EtcdDatabase& image, Revision after) {
  uint64_t count = 0;
  const auto add = [&](const kv::KeyValue& version) {
    count += version.mod > after ? 1 : 0;
    return interrupt::StopRequested() ? Cancelled("interrupted") : Status();
  };
  KEEL_RETURN_IF_ERROR(image.ForEachVersion(add).status());
  return count;
}

Status BlameSource(const Status& status) {
  if (status.ok() || status.code() == Code::kCancelled) return status;
  const std::string advice = status.code() == Code::kOutOfRange ? kStartAgain : "";
  return status.WithMessage("the source: " + DescribeFailure(status) + advice);
}

template <class T>
Result<T> BlameSource(Result<T> result) {
  if (result.ok()) return result;
  return BlameSource(result.status());
}

}  // namespace

Result<api::StandbyResponse> ReadStandby(Calls& calls) {
  const uint64_t timeout_us = std::min<uint64_t>(calls.options().command_timeout_us, 10'000'000);
  auto reply = calls.Any<api::StandbyResponse>(method::kStandbyStatus, api::StandbyStatusRequest(),
                                               {.timeout_us = timeout_us, .is_idempotent = true});
  if (reply.ok()) return reply;
  if (reply.status().code() != Code::kUnimplemented) {
    return DescribeWithContext(reply.status(),
                               "the target " + Join(calls.options().endpoints, ","));
  }
  return FailedPrecondition(
      "the target is not Keel. To move to etcd with the same revisions, restore a file of `etcdctl "
      "snapshot save` with etcdutl; `etcdctl make-mirror` makes a live copy with new revisions");
}

Status CheckTarget(const api::StandbyResponse& target, uint64_t source_id) {
  if (target.header().cluster_id() == source_id && !target.is_standby()) {
    return FailedPrecondition("the source and the target are the same cluster");
  }
  if (target.is_standby() && target.source_id() != source_id) {
    return FailedPrecondition("the target is a standby of the cluster " + Hex(target.source_id()) +
                              ", and the source is " + Hex(source_id) +
                              ": check the addresses. If the source was restored, make a new "
                              "standby, because this one would repeat its order numbers");
  }
  if (target.is_standby() || target.is_new()) return {};
  const std::string next_step =
      target.holds_leases()
          ? "one step is left, because no lease expires yet: stop all members of the source, then "
            "run `keelctl switchover confirm` at the target"
          : "nothing is left to do";
  return FailedPrecondition(
      "the target is at revision " + std::to_string(target.header().revision()) +
      " and has keys, leases or users of its own. If it has been switched "
      "over and the source has taken no writes since, " +
      next_step + ". Otherwise the two differ: check --from and --to, or use a new cluster");
}

Copier::Copier(Source* source, Options options, Terminal* terminal)
    : source_(*source), terminal_(*terminal), options_(std::move(options)) {}

Status Copier::Copy(Round round) {
  for (bool has_failed = false;; has_failed = true) {
    Status status = is_resumed_ ? Status() : Resume();
    if (status.ok()) status = TryRound(round);
    if (status.ok() && has_failed) terminal_.Note("copying again");
    if (status.ok()) return {};
    is_resumed_ = false;
    if (interrupt::StopRequested()) return Cancelled("interrupted");
    if (!has_begun_) return status;
    // A promotion causes errors whose advice is to delete the standby.
    if (!IsWorthRetrying(status))
      return IsPromoted(ReadStandby(*target_)) ? AlreadyExists(kPromoted) : status;
    if (!has_failed) terminal_.Note(DescribeFailure(status) + "; trying again until it works");
    interrupt::SleepUntil(std::chrono::steady_clock::now() + kCopyRetryDelay);
  }
}

// After root's password has changed at the source, the standby has the old one until it gets the
// new users.
Result<api::StandbyResponse> Copier::Connect() {
  target_ = std::make_unique<Calls>(options_.target);
  const auto standby = ReadStandby(*target_);
  if (standby.ok() || options_.source_user.empty() ||
      standby.status().code() != Code::kInvalidArgument)
    return standby;
  CallsOptions as_at_source = options_.target;
  as_at_source.user = options_.source_user;
  as_at_source.password = options_.source_password;
  target_ = std::make_unique<Calls>(as_at_source);
  return ReadStandby(*target_);
}

bool Copier::IsPromoted(const Result<api::StandbyResponse>& standby) const {
  return standby.ok() && standby->header().cluster_id() == standby_id_ && !standby->is_standby();
}

Status Copier::Resume() {
  KEEL_ASSIGN_OR_RETURN(const api::StandbyResponse standby, Connect());
  if (IsPromoted(standby)) return AlreadyExists(kPromoted);
  KEEL_ASSIGN_OR_RETURN(source_id_, BlameSource(source_.ReadId()));
  KEEL_RETURN_IF_ERROR(CheckTarget(standby, source_id_));
  KEEL_RETURN_IF_ERROR(CheckEncryption(standby));
  has_begun_ = true;
  if (standby.is_standby()) standby_id_ = standby.header().cluster_id();
  part_bytes_max_ = standby.part_bytes_max();
  revision_ = Revision(static_cast<uint64_t>(standby.header().revision()));
  auth_ = {Revision(standby.auth_revision()), standby.auth_enabled()};
  ForgetLeases();
  if (!standby.is_standby() || standby.is_loading()) KEEL_RETURN_IF_ERROR(Load(standby));
  source_.RemoveDownloads();
  KEEL_RETURN_IF_ERROR(BlameSource(source_.CheckHistory(*target_, revision_)));
  is_resumed_ = true;
  return {};
}

// A standby that has the data already goes on, because stopping it would protect nothing.
Status Copier::CheckEncryption(const api::StandbyResponse& standby) {
  const auto found = ReadEncryptionAtRest(source_.calls(), *target_);
  // A switch that was interrupted has fenced the source, and downloads no image.
  if (HasReason(found.status(), ApiError::kFenced)) return source_.EncryptDownloads();
  KEEL_RETURN_IF_ERROR(found.status());
  if (const Status bad = found->Check(); !bad.ok() && !options_.drops_encryption) {
    if (!standby.is_standby()) return bad;
    terminal_.Note("Warning: " + std::string(bad.message()));
  }
  // Otherwise the image stays plain, so that the next run can go on with it.
  return found->at_source || found->at_target ? source_.EncryptDownloads() : Status();
}

Status Copier::Load(const api::StandbyResponse& standby) {
  KEEL_ASSIGN_OR_RETURN(const Source::Image image,
                        BlameSource(source_.ReadImage(standby.is_standby())));
  const Revision compacted = image.contents->facts().compacted;
  const bool is_same = image.is_repeatable && compacted.value() == standby.compacted();
  if (revision_ > Revision(1) && compacted > revision_.Next() && !is_same) {
    source_.RemoveDownloads();
    return OutOfRange("the source has compacted what the interrupted copy still needs" +
                      std::string(kStartAgain));
  }
  // Without the password, the copier would lock itself out.
  if (IsEnabled(image.contents->facts().auth) && options_.source_user.empty() &&
      !options_.target.tls.has_value()) {
    return FailedPrecondition(
        "the source has authentication on: add --user for one of its root users");
  }
  Progress progress(&terminal_, {.what = "copied", .write = [](double versions) {
                                   return HumanCount(versions) + " versions";
                                 }});
  KEEL_ASSIGN_OR_RETURN(const uint64_t total, CountVersions(*image.contents, revision_));
  progress.SetTotal(total);
  uint64_t versions = 0;
  return restore::LoadImage(*image.contents, revision_, [&](kv::SourceUpdate update) {
    progress.Update(versions += update.changes.size());
    // The source goes on renewing its leases.
    for (kv::CopiedLease& lease : update.leases) lease.remaining_s = 0;
    return Send(std::move(update));
  });
}

Status Copier::TryRound(Round round) {
  KEEL_ASSIGN_OR_RETURN(Source::Head head, BlameSource(source_.ReadHead()));
  if (head.revision < revision_) {
    return FailedPrecondition("the source is at revision " + std::to_string(head.revision.value()) +
                              ", before the standby's " + std::to_string(revision_.value()) +
                              ". If it was restored from a backup" + kStartAgain);
  }
  while (revision_ < head.revision) KEEL_RETURN_IF_ERROR(CopyChanges(head));
  kv::SourceUpdate update{.through = revision_, .complete_at_ms = head.time_ms};
  if (round == Round::kFollow && std::chrono::steady_clock::now() > ttls_since_ + kTtlsValid)
    ForgetLeases();
  KEEL_RETURN_IF_ERROR(CopyLeases(&update));
  KEEL_ASSIGN_OR_RETURN(const auto auth, BlameSource(source_.ReadAuthVersion()));
  if (auth.has_value() ? *auth != auth_ : round == Round::kFinal) {
    KEEL_ASSIGN_OR_RETURN(update.auth, BlameSource(source_.ReadAuth()));
  }
  KEEL_RETURN_IF_ERROR(Send(std::move(update)));
  const auto end = std::chrono::steady_clock::now() + kFollowRound;
  while (round == Round::kFollow && std::chrono::steady_clock::now() < end) {
    KEEL_RETURN_IF_ERROR(CopyChanges(head));
  }
  CopyRules();
  if (round == Round::kFollow && !options_.login_directory.empty()) FollowMembers();
  return {};
}

// Each host of the source is replaced sooner or later. A failure waits for the next round.
void Copier::FollowMembers() {
  const std::vector<std::string> voters = ReadVoterUrls(source_.calls());
  if (voters.empty() || voters == source_.calls().options().endpoints) return;
  source_.SetEndpoints(voters);
  is_resumed_ = false;
  if (const Status saved = SaveEndpoints(options_.login_directory, voters); !saved.ok())
    terminal_.Note("Warning: cannot save the source's new endpoints: " + DescribeFailure(saved));
}

// The data matters more, so a failure does not stop the copy.
void Copier::CopyRules() {
  const Result<bool> has_changed = ctl::CopyRules(source_.calls(), *target_);
  if (HasReason(has_changed.status(), ApiError::kFenced)) return;
  // The size of the parts follows a setting.
  if (has_changed.value_or(true)) is_resumed_ = false;
  const std::string failure = has_changed.ok() ? "" : DescribeFailure(has_changed.status());
  if (std::exchange(rules_failure_, failure) != failure && !failure.empty())
    terminal_.Note("Warning: cannot copy a setting or a rule of `history keep`: " + failure);
}

Status Copier::CopyChanges(const Source::Head& head) {
  if (interrupt::StopRequested()) return Cancelled("interrupted");
  KEEL_ASSIGN_OR_RETURN(kv::SourceUpdate update,
                        BlameSource(source_.ReadChanges(revision_.Next())));
  if (update.through == revision_) return {};
  update.source_revision = head.revision;
  std::vector<kv::LeaseId> ids;
  for (const kv::KeyValue& change : update.changes) ids.push_back(change.lease);
  KEEL_RETURN_IF_ERROR(AddNewLeases(std::move(ids), &update));
  const Status sent = Send(std::move(update));
  if (!HasReason(sent, ApiError::kStandbyHasMoved)) return sent;
  // Another copier was faster, which is just as good.
  KEEL_ASSIGN_OR_RETURN(const api::StandbyResponse standby, ReadStandby(*target_));
  if (!standby.is_standby()) return sent;
  revision_ = Revision(static_cast<uint64_t>(standby.header().revision()));
  return {};
}

bool Copier::KnowsTtl(kv::LeaseId id) const {
  return ttls_.contains(id) && ttls_.at(id) != kEndedTtl;
}

void Copier::ForgetLeases() {
  ttls_.clear();
  ttls_since_ = std::chrono::steady_clock::now();
  may_have_old_leases_ = true;
}

Status Copier::AddNewLeases(std::vector<kv::LeaseId> ids, kv::SourceUpdate* update) {
  std::erase_if(ids, [this](kv::LeaseId id) { return id.IsNone() || KnowsTtl(id); });
  std::sort(ids.begin(), ids.end());
  ids.erase(std::unique(ids.begin(), ids.end()), ids.end());
  KEEL_ASSIGN_OR_RETURN(const std::vector<uint64_t> ttls, BlameSource(source_.ReadTtls(ids)));
  for (size_t i = 0; i < ids.size(); ++i) {
    // The deletions of an ended lease will follow. If the source dies first, it ends here too.
    update->leases.push_back({.id = ids[i], .ttl_s = std::max(ttls[i], kEndedTtl)});
  }
  return {};
}

Status Copier::CopyLeases(kv::SourceUpdate* update) {
  KEEL_ASSIGN_OR_RETURN(const std::vector<kv::LeaseId> ids, BlameSource(source_.ListLeases()));
  KEEL_RETURN_IF_ERROR(AddNewLeases(ids, update));
  // The standby keeps an ended lease until it has the deletions of its keys, a round later.
  const auto known =
      std::ranges::count_if(ids, [this](kv::LeaseId id) { return ttls_.contains(id); });
  const bool has_ended = static_cast<size_t>(known) != ttls_.size();
  if (!std::exchange(may_have_old_leases_, has_ended) && !has_ended) return {};
  update->has_all_leases = true;
  for (const kv::LeaseId id : ids) {
    if (KnowsTtl(id)) update->leases.push_back({.id = id, .ttl_s = ttls_.at(id)});
  }
  return {};
}

Status Copier::Send(kv::SourceUpdate update) {
  update.source_id = source_id_;
  update.is_from_etcd = source_.is_etcd();
  update.after = revision_;
  for (kv::CopyOp& part : kv::EncodeUpdate(update, part_bytes_max_)) {
    api::CopyRequest request;
    request.set_part(part.part);
    request.set_parts(part.parts);
    request.set_checksum(part.checksum);
    request.set_data(std::move(part.bytes));
    const auto reply = target_->Any<api::StandbyResponse>(method::kStandbyCopy, request);
    if (!reply.ok()) {
      const Status failure = DescribeWithContext(reply.status(), "the standby");
      // An update may have changed root's password, so Connect() must choose the login again.
      const bool needs_login = HasReason(failure, ApiError::kAuthFailed);
      return needs_login ? Unauthenticated(std::string(failure.message())) : failure;
    }
    standby_id_ = reply->header().cluster_id();
  }
  revision_ = update.through;
  if (update.has_all_leases) ttls_.clear();
  for (const kv::CopiedLease& lease : update.leases) ttls_[lease.id] = lease.ttl_s;
  if (update.auth.revision.IsNone()) return {};
  auth_ = {update.auth.revision, IsEnabled(update.auth)};
  return Connect().status();  // it logs in again
}

}  // namespace keel::ctl
