#include <algorithm>
#include <string>
#include <utility>
#include <vector>

#include "api/keel/admin.pb.h"
#include "api/keel/setup.pb.h"
#include "base/bytes.h"
#include "base/crypto/crypt.h"
#include "kv/index/settings.h"
#include "server/api/services/add_services.h"
#include "server/api/services/methods.h"

namespace keel::server_api {

namespace {

constexpr size_t kSettingTextBytesMax = 1'024;

Result<const kv::SettingInfo*> FindSetting(const std::string& name) {
  const auto* const info = std::ranges::find(kv::kSettings, name, &kv::SettingInfo::name);
  if (info != kv::kSettings.end()) return info;
  return InvalidArgument(
      "unknown setting \"" + ToPrintable(name, 64) + "\": " +
      (name == "auto-compaction-mode"
           ? "set auto-compaction-retention to a value such as 24h or 10000rev"
           : "`keelctl settings list` shows all; other flags stay on each host"));
}

std::string DescribeValues(const kv::SettingInfo& info) {
  const std::string bounds =
      " of at least " + std::to_string(info.min) +
      (info.max < kv::SettingInfo().max ? " and at most " + std::to_string(info.max) : "");
  switch (info.type) {
    case kv::SettingType::kText:
      return "s3://BUCKET/PREFIX or a directory; `keelctl settings reset archive` ends the backups";
    case kv::SettingType::kCount:
      return "a number" + bounds;
    case kv::SettingType::kBytes:
      return "a size" + bounds + " bytes, as a plain number or with the unit KiB, MiB, GiB or TiB";
    case kv::SettingType::kDuration:
      return std::string("a duration") + (info.min > 0 ? " above 0," : "") + " such as 90s or 24h";
    case kv::SettingType::kSwitch:
      return "true or false";
    case kv::SettingType::kHistory:
      return "a duration such as 24h, a number of revisions such as 10000rev, auto, or 0 to keep "
             "all";
  }
  return {};
}

// The message does not show the value, because a wrong one may contain credentials.
Status CheckSettingValue(const kv::SettingInfo& info, const std::string& text) {
  const bool is_line = !text.empty() && text.size() <= kSettingTextBytesMax &&
                       std::ranges::none_of(text, [](unsigned char c) { return c < ' '; });
  const auto value = is_line ? kv::SettingValue::Parse(info.id, text) : std::nullopt;
  if (value.has_value() &&
      (text == info.default_text || (value->number >= info.min && value->number <= info.max))) {
    return {};
  }
  return InvalidArgument("invalid value for " + std::string(info.name) + ": want " +
                         DescribeValues(info));
}

std::string DefaultTextOf(const kv::SettingInfo& info, const ApiContext& context) {
  if (info.id != kv::Setting::kMaxTxnReadBytes) return std::string(info.default_text);
  return std::to_string(std::min(*kv::ParseSizeBytes(info.default_text),
                                 context.options().memory.write_budget_bytes));
}

void SendSettings(const kv::ReadView& view, const std::vector<std::string>& unreached,
                  const Reply& reply) {
  const auto& flags = reply.context().options().setting_flags;
  api::SettingsResponse response;
  *response.mutable_header() = reply.Header(view.revision());
  for (const kv::SettingInfo& info : kv::kSettings) {
    api::SettingsResponse::Setting* const added = response.add_settings();
    const bool has_flag = flags.contains(info.id);
    added->set_name(std::string(info.name));
    if (has_flag) added->set_flag(flags.at(info.id));
    added->set_value(view.settings().TextOr(
        info.id, has_flag ? added->flag() : DefaultTextOf(info, reply.context())));
    added->set_is_stored(view.settings().Find(info.id) != nullptr);
  }
  for (const std::string& name : unreached) response.add_unreached_voters(name);
  reply.Send(response);
}

void ListSettings(const PartsPtr& parts, const api::ListSettingsRequest& /*message*/,
                  const Caller& /*caller*/, const Reply& reply) {
  parts->reads.Add([reply](const Result<ViewPtr>& view) {
    view.ok() ? SendSettings(**view, {}, reply) : reply.Fail(view.status());
  });
}

// Returns whether the archive will be encrypted. A lost recovery key would lose every backup, so
// the operator must show that it is at hand. A move to another address changes nothing about that.
Result<bool> ChooseEncryption(const ApiContext& context, const api::SetSettingRequest& message) {
  const bool has_proof = !message.recovery_proof().empty();
  if (has_proof && message.is_plain())
    return InvalidArgument("give either --recovery-key or --plain");
  if (context.options().own_ca == nullptr) {
    if (!has_proof && !(message.is_plain() && context.options().has_archive_key))
      return context.options().has_archive_key;
    return FailedPrecondition(
        "this cluster was not made by `keelctl cluster init`, so only the members' "
        "--archive-key-file decides about encryption");
  }
  if (message.is_plain()) return false;
  const ViewPtr view = context.view();
  if (has_proof) {
    api::SealedCa sealed;
    (void)sealed.ParseFromString(view->auth().setup().sealed_ca);
    if (Sha256Of(message.recovery_proof()) == sealed.proof_hash()) return true;
    return FailedPrecondition("this is not the cluster's recovery key: give the right one");
  }
  if (!view->settings().TextOr(kv::Setting::kArchive, "").empty())
    return !view->settings().TextOr(kv::Setting::kArchiveEncrypted, "").empty();
  return FailedPrecondition(
      "the backups will be encrypted, and after a disaster only the recovery key opens them: move "
      "recovery.key from the first host to a safe place, and show it with --recovery-key FILE. "
      "If it is lost, run `keelctl cluster new-recovery-key FILE`. For backups that are not "
      "encrypted, add --plain");
}

void ChangeSetting(const PartsPtr& parts, const kv::SettingChange& change, const kv::Origin& origin,
                   const Reply& reply, bool encrypts = false,
                   const std::vector<std::string>& unreached = {}) {
  kv::SettingsOp op{{change}};
  if (change.id == kv::Setting::kArchive) {
    op.changes.push_back(
        {kv::Setting::kArchiveEncrypted, kv::SettingAction::kSet, encrypts ? "yes" : ""});
  }
  parts->proposer.Propose({.command = {origin, std::move(op)}, .essential = true, .reply = reply},
                          [reply, unreached](const Result<node::Applied>& applied) {
                            if (!applied.ok()) return reply.Fail(applied.status());
                            SendSettings(*reply.context().view(), unreached, reply);
                          });
}

void SetSetting(const PartsPtr& parts, const api::SetSettingRequest& message, const Caller& caller,
                const Reply& reply) {
  const Result<const kv::SettingInfo*> info = FindSetting(message.name());
  if (!info.ok()) return reply.Fail(info.status());
  const kv::SettingChange change{(*info)->id, kv::SettingAction::kSet, message.new_value()};
  if (Status bad = CheckSettingValue(**info, change.text); !bad.ok()) {
    return reply.Fail(std::move(bad));
  }
  if (change.id != kv::Setting::kArchive) return ChangeSetting(parts, change, caller.origin, reply);
  const Result<bool> encrypts = ChooseEncryption(*parts->context, message);
  if (!encrypts.ok()) return reply.Fail(encrypts.status());
  using Unreached = Result<std::vector<std::string>>;
  const auto finish = [parts, change, origin = caller.origin, reply,
                       encrypts = *encrypts](const Unreached& unreached) {
    if (!unreached.ok()) return reply.Fail(unreached.status());
    if (!reply.IsWanted()) return reply.Fail(Cancelled("the client left during the probe"));
    ChangeSetting(parts, change, origin, reply, encrypts, *unreached);
  };
  parts->context->options().try_archive(
      change.text, *encrypts, [parts, finish](const Unreached& unreached) {
        parts->context->client_thread().Post([finish, unreached] { finish(unreached); });
      });
}

// Keel's own settings keep a value, or else the flag of any member would become the next one.
void ResetSetting(const PartsPtr& parts, const api::ResetSettingRequest& message,
                  const Caller& caller, const Reply& reply) {
  const Result<const kv::SettingInfo*> info = FindSetting(message.name());
  if (!info.ok()) return reply.Fail(info.status());
  const auto action =
      (*info)->rule == kv::FlagRule::kEtcd ? kv::SettingAction::kErase : kv::SettingAction::kSet;
  ChangeSetting(parts, {(*info)->id, action, DefaultTextOf(**info, reply.context())}, caller.origin,
                reply, parts->context->options().has_archive_key);
}

}  // namespace

void AddSettings(const PartsPtr& parts, net::MethodTable* methods) {
  constexpr MethodRules kRoot{.access = Access::kRoot};
  const std::string service = "/keel.api.Admin/";
  methods->AddUnary(
      service + "ListSettings",
      Unary<api::ListSettingsRequest>(parts, {.access = Access::kStandby}, ListSettings));
  methods->AddUnary(service + "SetSetting",
                    Unary<api::SetSettingRequest>(parts, kRoot, SetSetting));
  methods->AddUnary(service + "ResetSetting",
                    Unary<api::ResetSettingRequest>(parts, kRoot, ResetSetting));
}

}  // namespace keel::server_api
