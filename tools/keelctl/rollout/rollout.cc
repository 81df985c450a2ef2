#include "tools/keelctl/rollout/rollout.h"

#include <algorithm>
#include <tuple>
#include <utility>

#include "base/text.h"
#include "keel/history.h"
#include "keel/pages.h"
#include "tools/keelctl/text/go_text.h"

namespace keel::ctl {
namespace {

constexpr uint64_t kRolloutPageKeys = 2'000;
constexpr size_t kClaimedNameBytesMax = 100;

std::vector<client::KeyValue> ToKeys(const std::string& prefix,
                                     const client::ConfigValues& values) {
  std::vector<client::KeyValue> keys;
  for (const auto& [name, value] : values) keys.push_back({.key = prefix + name, .value = value});
  return keys;
}

client::DeleteRequest DeleteAllUnder(const std::string& prefix) {
  return {.range = client::KeyRange::Prefix(prefix)};
}

client::Compare IsUnchanged(const client::KeyValue& kv) {
  return client::ModRevisionOf(kv.key) == kv.mod_revision;
}

}  // namespace

std::string CutText(std::string text, size_t bytes_max) {
  text.resize(std::min(text.size(), bytes_max));
  while (!IsUtf8(text)) text.pop_back();
  return text;
}

void StoredConfig::Guard(client::Txn* txn) const {
  const auto range = client::KeyRange::Prefix(prefix);
  txn->If(client::ModRevisionOf(range) < read_at.Next(),
          client::CountOf(range) == values.size() + (head.has_value() ? 1 : 0));
}

void StoredConfig::AddWrites(const client::ConfigValues& wanted,
                             std::vector<client::Txn::Step>* steps) const {
  for (client::Change& change : client::DiffKeys(ToKeys(prefix, values), ToKeys(prefix, wanted))) {
    if (change.after.has_value()) {
      steps->emplace_back(
          client::PutRequest{.key = change.key, .value = std::move(change.after->value)});
    } else {
      steps->emplace_back(client::DeleteRequest{.range = client::KeyRange::One(change.key)});
    }
  }
}

Status RolloutState::CheckPromotable() const {
  const std::string name = Quote(promoted.prefix);
  if (!release_key.has_value()) {
    return FailedPrecondition(name + " has no release: begin one with keelctl rollout start");
  }
  if (!release.has_value() || candidate.version() != release->version) {
    return FailedPrecondition(
        "the keys of the release of " + name +
        " were changed by hand, so the instances ignore it: abort it, and start again");
  }
  if (promoted.version() == release->base && promoted.newest_put <= release->base_revision)
    return {};
  return FailedPrecondition("keys under " + name +
                            " were changed after the release had started, and the candidate lacks "
                            "that change: see keelctl history " +
                            name + " --from " + std::to_string(release->base_revision.value()) +
                            ", abort the release, and start again");
}

Status RolloutState::CheckDraft(const StoredConfig& draft) const {
  const std::string name = Quote(promoted.prefix);
  if (!draft.head.has_value()) {
    return FailedPrecondition(name + " has no draft: write one with keelctl rollout propose");
  }
  const std::optional<client::Draft> parsed = client::Draft::Parse(draft.head->value);
  if (!parsed.has_value() || parsed->version != draft.version() || draft.values.empty() ||
      draft.newest_put > draft.head->mod_revision) {
    return FailedPrecondition("the keys of the draft for " + name +
                              " were changed by hand: propose it again");
  }
  if (parsed->base == promoted.version()) return {};
  return FailedPrecondition(
      "keys under " + name +
      " were changed after the draft was made, and it would undo that change: propose it again");
}

std::vector<client::Change> RolloutState::ChangesTo(const client::ConfigValues& values) const {
  return client::DiffKeys(ToKeys(promoted.prefix, promoted.values),
                          ToKeys(promoted.prefix, values));
}

std::vector<client::KeyRange> ListOuterKeys(const char* family, const std::string& prefix) {
  std::vector<client::KeyRange> keys;
  for (size_t end = prefix.find('/'); end + 1 < prefix.size(); end = prefix.find('/', end + 1)) {
    keys.push_back(client::KeyRange::One(family + prefix.substr(0, end + 1)));
  }
  return keys;
}

Result<StoredConfig> Rollout::ReadConfig(const std::string& prefix, Revision at) const {
  StoredConfig config{.prefix = prefix};
  client::Pages pages = client::Kv(client_).List(
      {.range = client::KeyRange::Prefix(prefix), .revision = at}, kRolloutPageKeys);
  for (const client::KeyValue& kv : pages) {
    config.newest_put = std::max(config.newest_put, kv.mod_revision);
    if (!kv.lease.IsNone() || kv.expires_at_ms != 0) config.temporary_key = kv.key;
    if (kv.key == prefix) {
      config.head = kv;
    } else {
      config.values.emplace_hint(config.values.end(), kv.key.substr(prefix.size()), kv.value);
    }
  }
  KEEL_RETURN_IF_ERROR(pages.status());
  config.read_at = pages.revision();
  return config;
}

Result<RolloutState> Rollout::Read() const {
  RolloutState state;
  KEEL_ASSIGN_OR_RETURN(
      client::GetResult got,
      client::Kv(client_).Get({.range = client::KeyRange::One(client::ReleaseKey(prefix_))}));
  if (!got.kvs.empty()) {
    state.release_key = std::move(got.kvs.front());
    state.release = client::Release::Parse(state.release_key->value);
  }
  KEEL_ASSIGN_OR_RETURN(state.promoted, ReadConfig(prefix_, got.header.revision));
  KEEL_ASSIGN_OR_RETURN(state.candidate,
                        ReadConfig(client::CandidatePrefix(prefix_), got.header.revision));
  return state;
}

Result<StoredConfig> Rollout::ReadDraft() const {
  return ReadConfig(client::DraftKey(prefix_), Revision());
}

Result<std::vector<StoredReport>> Rollout::ReadReports() const {
  const auto range = client::KeyRange::Prefix(prefix_.empty() ? client::kInstancesPrefix
                                                              : client::ReportsPrefix(prefix_));
  std::vector<StoredReport> reports;
  client::Pages pages = client::Kv(client_).List({.range = range}, kRolloutPageKeys);
  for (const client::KeyValue& kv : pages) {
    std::optional<client::InstanceReport> report = client::InstanceReport::Parse(kv.value);
    if (report.has_value() && kv.key.starts_with(client::ReportsPrefix(report->prefix)) &&
        (prefix_.empty() || report->prefix == prefix_)) {
      reports.push_back({*std::move(report), kv.create_revision});
    }
  }
  KEEL_RETURN_IF_ERROR(pages.status());
  std::stable_sort(reports.begin(), reports.end(), [](const auto& a, const auto& b) {
    return std::tie(a.prefix, a.instance.name) < std::tie(b.prefix, b.instance.name);
  });
  return reports;
}

Result<Term> Rollout::ReadTerm() const {
  const client::GetRequest any{.range = client::KeyRange::One(client::ReportsPrefix(prefix_))};
  KEEL_ASSIGN_OR_RETURN(const client::GetResult found, client::Kv(client_).Get(any));
  return found.header.term;
}

Uptake Rollout::CountUptake(const client::Release& release,
                            const std::vector<StoredReport>& reports,
                            std::optional<Revision> since) const {
  Uptake uptake;
  for (const StoredReport& report : reports) {
    const bool rejects = report.rejected.has_value() && report.rejected->version == release.version;
    if (rejects) uptake.rejecting.push_back(report);
    if (!release.Chooses(prefix_, report.instance)) continue;
    ++uptake.chosen;
    if (since.has_value() && report.created > *since) ++uptake.newcomers;
    if (report.version == release.version) {
      ++uptake.running;
    } else if (!rejects) {
      uptake.silent.push_back(report.instance.name);
    }
  }
  return uptake;
}

std::string Rollout::FindAuthor(const std::string& key, Revision revision,
                                const std::string& claimed) const {
  const auto page = client::History(client_).ListChanges({.range = client::KeyRange::One(key),
                                                          .revision_min = revision,
                                                          .revision_max = revision,
                                                          .keys_only = true});
  if (page.ok() && !page->entries.empty()) return page->entries.front().origin.user;
  // The note of a promotion cuts long names, and would lose the mark.
  return claimed.empty() ? "" : CutText(claimed, kClaimedNameBytesMax) + " (unverified)";
}

Status Rollout::CheckSchemas(const RolloutState& state, const client::ConfigValues& values) const {
  return client::WriteAtOnce(client::Kv(client_), state.ChangesTo(values), {.only_checks = true})
      .status;
}

// The candidates of two such releases would share keys.
Status Rollout::CheckNoOtherRelease(const RolloutState& state, client::Txn* guards) const {
  std::vector<client::KeyRange> ranges = ListOuterKeys(client::kReleasesPrefix, prefix_);
  ranges.push_back(client::KeyRange::Prefix(client::ReleaseKey(prefix_)));
  for (const client::KeyRange& range : ranges) {
    KEEL_ASSIGN_OR_RETURN(
        const client::GetResult got,
        client::Kv(client_).Get(
            {.range = range, .limit = 1, .revision = state.promoted.read_at, .keys_only = true}));
    guards->If(client::CountOf(range) == 0);
    if (got.kvs.empty()) continue;
    const std::string other = got.kvs.front().key.substr(client::ReleaseKey("").size());
    return FailedPrecondition(Quote(other) + " has a release already: promote or abort it first");
  }
  return {};
}

// A user who may not read an outer draft can still spoil it, but nobody can start it then.
Status Rollout::CheckNoOuterDraft() const {
  for (const client::KeyRange& key : ListOuterKeys(client::kDraftsPrefix, prefix_)) {
    const auto got = client::Kv(client_).Get({.range = key, .keys_only = true});
    if (got.status().code() == Code::kPermissionDenied) continue;
    KEEL_RETURN_IF_ERROR(got.status());
    if (got->kvs.empty()) continue;
    return FailedPrecondition(Quote(key.begin.substr(client::DraftKey("").size())) +
                              " has a draft, which covers these keys: start or withdraw it first");
  }
  return {};
}

Result<Revision> Rollout::Commit(client::Txn txn, const std::string& note) const {
  const Result<client::TxnResult> result =
      client::Kv(client_, {.note = note}).Commit(std::move(txn));
  if (client::IsTooLarge(result.status())) {
    return FailedPrecondition(
        "the config does not fit into one transaction, which by default holds 4,000 keys and 1.5 "
        "MB: release a part of it, with a longer prefix");
  }
  KEEL_RETURN_IF_ERROR(result.status());
  if (result->succeeded) return result->header.revision;
  return Aborted(
      "another client has changed the keys meanwhile, so nothing was written: see keelctl rollout "
      "status, and try again");
}

Result<Revision> Rollout::Propose(const StoredConfig& old_draft, const client::Draft& draft,
                                  const client::ConfigValues& values) const {
  std::vector<client::Txn::Step> steps = {
      client::PutRequest{.key = old_draft.prefix, .value = draft.Encode()}};
  old_draft.AddWrites(values, &steps);
  client::Txn txn = client::NestSteps(std::move(steps));
  old_draft.Guard(&txn);
  return Commit(std::move(txn), draft.note);
}

Result<Revision> Rollout::Withdraw(const StoredConfig& draft) const {
  client::Txn txn = client::Txn().Then(DeleteAllUnder(draft.prefix));
  draft.Guard(&txn);
  return Commit(std::move(txn), "");
}

Result<Revision> Rollout::Start(const RolloutState& state, const client::Release& release,
                                const client::ConfigValues& values,
                                const StoredConfig* draft) const {
  std::vector<client::Txn::Step> steps = {
      client::PutRequest{.key = client::ReleaseKey(prefix_), .value = release.Encode()}};
  state.candidate.AddWrites(values, &steps);
  if (draft != nullptr) steps.emplace_back(DeleteAllUnder(draft->prefix));
  client::Txn txn = client::NestSteps(std::move(steps));
  KEEL_RETURN_IF_ERROR(CheckNoOtherRelease(state, &txn));
  state.promoted.Guard(&txn);
  state.candidate.Guard(&txn);
  if (draft != nullptr) draft->Guard(&txn);
  return Commit(std::move(txn), release.note);
}

Result<Revision> Rollout::Widen(const RolloutState& state, const client::Release& release) const {
  return Commit(
      client::Txn()
          .If(IsUnchanged(*state.release_key))
          .Then(client::PutRequest{.key = state.release_key->key, .value = release.Encode()}),
      "");
}

std::vector<client::Txn::Step> Rollout::ListEndingSteps() const {
  return {client::DeleteRequest{.range = client::KeyRange::One(client::ReleaseKey(prefix_))},
          DeleteAllUnder(client::CandidatePrefix(prefix_))};
}

Result<Revision> Rollout::Promote(const RolloutState& state, const std::string& note) const {
  std::vector<client::Txn::Step> steps = ListEndingSteps();
  state.promoted.AddWrites(state.candidate.values, &steps);
  client::Txn txn = client::NestSteps(std::move(steps)).If(IsUnchanged(*state.release_key));
  state.promoted.Guard(&txn);
  state.candidate.Guard(&txn);
  return Commit(std::move(txn), note);
}

Result<Revision> Rollout::Abort(Revision started, const std::string& note) const {
  return Commit(client::NestSteps(ListEndingSteps())
                    .If(client::CreateRevisionOf(client::ReleaseKey(prefix_)) == started),
                note);
}

}  // namespace keel::ctl
