#include "server/api/release/release_rules.h"

#include <algorithm>
#include <utility>

#include "api/errors/list.h"
#include "base/bytes.h"
#include "server/api/release/step_txn.h"
#include "server/api/request/caller.h"

namespace keel::server_api {

namespace {

using Need = ConfigReader::Need;

Status RefuseFor(std::string_view key, ApiError error) {
  const Status refusal = StatusOf(error);
  return refusal.WithMessage(QuoteValue(key) + " " + std::string(refusal.message()));
}
using StepRequest = api::ReleaseStepRequest;
using Target = releases::Release::Target;
using releases::ConfigValues;

// ---- requests ----

Result<Target> ReadTarget(const api::ReleaseTarget& message) {
  if (message.percent() < 1 || message.percent() > 100)
    return InvalidArgument("the percent of a target must be from 1 to 100");
  Target target{.percent = message.percent()};
  for (const api::ReleaseTarget::Label& label : message.labels()) {
    if (!target.labels.emplace(label.name(), label.value()).second)
      return InvalidArgument("a target may name each label only once");
  }
  return target;
}

void WriteTargets(const releases::Release& release,
                  google::protobuf::RepeatedPtrField<api::ReleaseTarget>* messages) {
  for (const Target& target : release.targets) {
    api::ReleaseTarget* const message = messages->Add();
    message->set_percent(target.percent);
    for (const auto& [name, value] : target.labels) {
      api::ReleaseTarget::Label* const label = message->add_labels();
      label->set_name(name);
      label->set_value(value);
    }
  }
}

Result<ConfigValues> MergeValues(const ConfigState& state, const StepRequest& request) {
  if (!request.base().empty() && request.base() != state.promoted.version)
    return ChangedMeanwhile();
  ConfigValues values;
  for (const api::ConfigValue& value : request.values()) {
    if (value.name().empty() || !values.emplace(value.name(), value.value()).second)
      return InvalidArgument("each value of a config needs a name of its own");
  }
  if (!request.prune()) values.insert(state.promoted.values.begin(), state.promoted.values.end());
  if (values.empty()) return StatusOf(ApiError::kEmptyConfig);
  return values;
}

// ---- transactions ----

// No revision is below zero, so its condition never holds.
kv::TxnOp MakePrecheck(const ConfigState& state, const ConfigChanges& changes) {
  StepTxn precheck(state.revision);
  precheck.RequireNoPutSince(kv::PrefixRange(state.prefix), Revision());
  precheck.Change(state.prefix, changes);
  return precheck.Take();
}

template <class Record>
Status PutRecord(const std::string& key, const Record& record, StepTxn* txn) {
  std::string value = record.Encode();
  if (value.size() > kReleaseRecordBytesMax)
    return InvalidArgument("the targets of a release may have at most 64 KiB: use fewer labels");
  txn->Put(key, std::move(value));
  return {};
}

std::string MakePromotionNote(const releases::Release& release, const std::string& note) {
  constexpr size_t kNameBytesMax = 200;
  const std::string name = releases::CutText(release.releaser, kNameBytesMax);
  const std::string end = name.empty() ? "" : " (released by " + name + ")";
  std::string text = note.empty() ? release.note : note;
  if (text.empty()) text = "release of version " + release.version;
  return releases::CutText(text, kNoteBytesMax - end.size()) + end;
}

// ---- rules ----

Status CheckSeen(const StepRequest& request, Revision written) {
  const auto seen = static_cast<uint64_t>(request.seen_revision());
  return seen != 0 && written.value() > seen ? ChangedMeanwhile() : Status();
}

Status CheckHasRelease(const ConfigState& state) {
  if (state.release_key.has_value()) return {};
  return RefuseFor(state.prefix, ApiError::kNoRelease);
}

Status CheckRelease(const ConfigState& state) {
  KEEL_RETURN_IF_ERROR(CheckHasRelease(state));
  if (!state.release.has_value() || state.candidate.version != state.release->version) {
    return StatusOf(ApiError::kReleaseDamaged);
  }
  if (state.promoted.version == state.release->base &&
      state.promoted.newest_put <= state.release->base_revision) {
    return {};
  }
  return StatusOf(
      ApiError::kReleaseOutdated,
      " at revision " + std::to_string(state.release_key->create.value()) +
          ", and the candidate lacks that change: see their history, abort the release, and start "
          "again");
}

// Returns an error unless the release may be widened or promoted.
Status CheckAccepted(const ConfigState& state, const StepRequest& request) {
  KEEL_RETURN_IF_ERROR(CheckHasRelease(state));
  KEEL_RETURN_IF_ERROR(CheckSeen(request, state.release_key->mod));
  KEEL_RETURN_IF_ERROR(CheckRelease(state));
  for (const api::ReleaseObjection& objection : state.adoption->objections()) {
    if (std::ranges::count(request.overruled(), objection.kind()) != 0) continue;
    return StatusOf(ApiError::kReleaseNotAdopted, ": " + objection.text());
  }
  return {};
}

bool Includes(const Target& wide, const Target& narrow) {
  return wide.percent >= narrow.percent && std::ranges::includes(narrow.labels, wide.labels);
}

// ---- steps ----

class StepPlanner {
 public:
  StepPlanner(const ConfigState& state, const StepRequest& request, const kv::Origin& origin)
      : state_(state), request_(request), origin_(origin), txn_(state.revision) {
    plan_.note = origin.note;
  }

  [[nodiscard]] Result<ReleasePlan> Plan() && {
    KEEL_RETURN_IF_ERROR(AddStep());
    kv::TxnOp txn = txn_.Take();
    if (!txn.success.empty()) plan_.txn = std::move(txn);
    plan_.response.set_instances(static_cast<int64_t>(state_.instances));
    return std::move(plan_);
  }

 private:
  Status AddStep() {
    switch (request_.step()) {
      case StepRequest::START:
        return Start();
      case StepRequest::WIDEN:
        return Widen();
      case StepRequest::PROMOTE:
        return Promote();
      default:
        return Abort();
    }
  }

  Status Start() {
    if (!state_.overlapping_release.empty()) {
      return RefuseFor(state_.overlapping_release, ApiError::kReleaseExists);
    }
    if (!state_.promoted.temporary_key.empty()) {
      return RefuseFor(state_.promoted.temporary_key, ApiError::kTemporaryConfigKey);
    }
    KEEL_ASSIGN_OR_RETURN(const ConfigValues values, MergeValues(state_, request_));
    api::ReleaseStepResponse& response = plan_.response;
    response.set_version(releases::ConfigVersion(values));
    *response.mutable_changes() = DiffConfigs(state_.promoted.values, values);
    if (response.changes().empty()) return {};
    // Versions are short enough for two configs to share one, and instances would not switch.
    if (response.version() == state_.promoted.version)
      return FailedPrecondition("the values have the version of the promoted keys: change any one");
    plan_.precheck = MakePrecheck(state_, response.changes());
    for (const kv::KeyRange& keys : ListOverlappingReleases(state_.prefix))
      txn_.RequireCount(keys, 0);
    txn_.RequireUnchanged(state_.promoted);
    txn_.RequireUnchanged(state_.candidate);
    txn_.Change(state_.candidate.prefix, DiffConfigs(state_.candidate.values, values));
    return AddTarget({.version = response.version(),
                      .base = state_.promoted.version,
                      .base_revision = state_.revision,
                      .note = origin_.note,
                      .releaser = origin_.user});
  }

  Status Widen() {
    KEEL_RETURN_IF_ERROR(CheckAccepted(state_, request_));
    txn_.RequireUnchanged(*state_.release_key);
    plan_.response.set_version(state_.release->version);
    return AddTarget(*state_.release);
  }

  Status Promote() {
    KEEL_RETURN_IF_ERROR(CheckAccepted(state_, request_));
    api::ReleaseStepResponse& response = plan_.response;
    response.set_version(state_.release->version);
    response.set_chosen(state_.adoption->chosen());
    WriteTargets(*state_.release, response.mutable_targets());
    *response.mutable_changes() = DiffConfigs(state_.promoted.values, state_.candidate.values);
    plan_.note = MakePromotionNote(*state_.release, origin_.note);
    if (request_.dry_run()) plan_.precheck = MakePrecheck(state_, response.changes());
    txn_.RequireUnchanged(*state_.release_key);
    txn_.RequireUnchanged(state_.promoted);
    txn_.RequireUnchanged(state_.candidate);
    txn_.EndRelease(state_.prefix);
    txn_.Change(state_.prefix, response.changes());
    return {};
  }

  Status Abort() {
    KEEL_RETURN_IF_ERROR(CheckHasRelease(state_));
    const kv::KeyValue& key = *state_.release_key;
    KEEL_RETURN_IF_ERROR(CheckSeen(request_, key.create));
    plan_.response.set_version(state_.release.value_or(releases::Release()).version);
    txn_.Require({.keys = {.begin = key.key},
                  .target = kv::CompareTarget::kCreate,
                  .number = key.create.value()});
    txn_.EndRelease(state_.prefix);
    return {};
  }

  Status AddTarget(releases::Release release) {
    KEEL_ASSIGN_OR_RETURN(const Target target, ReadTarget(request_.target()));
    const auto is_wider = [&](const Target& old) { return Includes(old, target) && old != target; };
    if (std::ranges::any_of(release.targets, is_wider)) {
      return StatusOf(ApiError::kReleaseNotWider);
    }
    if (state_.chosen_with_target == 0 && request_.needs_instance()) {
      return FailedPrecondition(
          "nothing was written, because waiting needs a chosen instance, and " +
          (state_.instances == 0
               ? "no running instance has loaded the prefix " + QuoteValue(state_.prefix)
               : "the target chooses none of the " + std::to_string(state_.instances) +
                     " that run"));
    }
    std::erase_if(release.targets, [&](const Target& old) { return Includes(target, old); });
    release.targets.push_back(target);
    release.chosen = state_.chosen_with_target;
    for (const auto& [hash, sick_with] : state_.newly_chosen_unhealthy) {
      // Otherwise a pipeline that repeats an aborted release would promote the same candidate.
      if (sick_with != release.version && release.unhealthy_before.size() < kUnhealthyBeforeMax)
        release.unhealthy_before.insert(hash);
    }
    WriteTargets(release, plan_.response.mutable_targets());
    plan_.response.set_chosen(static_cast<int64_t>(release.chosen));
    return PutRecord(releases::ReleaseKey(state_.prefix), release, &txn_);
  }

  const ConfigState& state_;
  const StepRequest& request_;
  const kv::Origin& origin_;
  StepTxn txn_;
  ReleasePlan plan_;
};

}  // namespace

Status ChangedMeanwhile() { return StatusOf(ApiError::kConfigChanged); }

Result<ConfigReader::Options> PlanRead(const api::DescribeReleaseRequest& request) {
  KEEL_RETURN_IF_ERROR(releases::CheckReleasePrefix(request.prefix()));
  ConfigReader::Options options{.prefix = request.prefix(),
                                .parts = {.promoted = Need::kYes,
                                          .release = Need::kYes,
                                          .candidate = Need::kYes,
                                          .reports = Need::kIfPermitted}};
  if (request.has_target()) {
    KEEL_ASSIGN_OR_RETURN(options.target, ReadTarget(request.target()));
  }
  return options;
}

Result<ConfigReader::Options> PlanRead(const StepRequest& request) {
  KEEL_RETURN_IF_ERROR(releases::CheckReleasePrefix(request.prefix()));
  const StepRequest::Step step = request.step();
  if (step == StepRequest::NONE || !StepRequest::Step_IsValid(step))
    return InvalidArgument("want the step START, WIDEN, PROMOTE or ABORT");
  const bool has_target = step == StepRequest::START || step == StepRequest::WIDEN;
  const bool has_candidate = has_target || step == StepRequest::PROMOTE;
  const auto need = [](bool is_needed) { return is_needed ? Need::kYes : Need::kNo; };
  // ABORT reads no values, so it works whatever has become of those.
  ConfigReader::Options options{
      .prefix = request.prefix(),
      .parts = {.promoted = need(has_candidate),
                .release = need(has_candidate || step == StepRequest::ABORT),
                .candidate = need(has_candidate),
                .overlapping_releases = need(step == StepRequest::START),
                .reports = need(has_candidate)}};
  if (has_target) {
    KEEL_ASSIGN_OR_RETURN(options.target, ReadTarget(request.target()));
  }
  return options;
}

api::DescribeReleaseResponse DescribeRelease(const ConfigState& state) {
  api::DescribeReleaseResponse response;
  response.set_version(state.promoted.version);
  response.set_keys(static_cast<int64_t>(state.promoted.values.size()));
  response.set_instances(static_cast<int64_t>(state.instances));
  response.set_chosen_with_target(static_cast<int64_t>(state.chosen_with_target));
  if (!state.release_key.has_value()) return response;
  const releases::Release record = state.release.value_or(releases::Release());
  api::DescribeReleaseResponse::Release* const release = response.mutable_release();
  release->set_version(record.version);
  WriteTargets(record, release->mutable_targets());
  release->set_note(record.note);
  release->set_releaser(record.releaser);
  *release->mutable_changes() = DiffConfigs(state.promoted.values, state.candidate.values);
  const Status problem = CheckRelease(state);
  release->set_problem(std::string(problem.message()));
  release->set_problem_reason(DetailsOf(problem).reason);
  if (state.adoption.has_value()) *release->mutable_adoption() = *state.adoption;
  release->set_start_revision(static_cast<int64_t>(state.release_key->create.value()));
  return response;
}

Result<ReleasePlan> PlanStep(const ConfigState& state, const StepRequest& request,
                             const kv::Origin& origin) {
  return StepPlanner(state, request, origin).Plan();
}

}  // namespace keel::server_api
