// settings list, set, reset. The members know the names and check the values.
#include <algorithm>
#include <string>

#include "api/keel/admin.pb.h"
#include "base/numbers.h"
#include "tools/keelctl/calls/methods.h"
#include "tools/keelctl/cli/command.h"
#include "tools/keelctl/output/json.h"
#include "tools/keelctl/output/table.h"
#include "tools/keelctl/setup/backup_keys.h"
#include "tools/keelctl/setup/ca.h"

namespace keel::ctl {
namespace {

// The members give up the probe of an archive sooner.
constexpr uint64_t kArchiveProbeTimeoutUs = 70'000'000;

// Shows the setting that the command names, or else all.
ExitCode CallSettings(CommandContext& context, std::string_view path, const Calls::Message& request,
                      const Limits& limits = {}) {
  if (const Printed probe = CheckSimpleOrJson(context.style()); !probe.ok()) {
    return context.Print(probe);
  }
  const auto answer = context.calls().Any<api::SettingsResponse>(path, request, limits);
  if (!answer.ok()) return context.Fail(answer.status());
  Table table{.heading = {"NAME", "VALUE", "SOURCE", "FLAG"}};
  JsonArray array;
  for (const api::SettingsResponse::Setting& each : answer->settings()) {
    if (!context.words().empty() && each.name() != context.words()[0]) continue;
    const char* const source = each.is_stored()      ? "cluster"
                               : each.flag().empty() ? "default"
                                                     : "flag";
    table.rows.push_back({each.name(), each.value().empty() ? "none" : each.value(), source,
                          each.flag().empty() ? "-" : each.flag()});
    array.Add(JsonObject()
                  .Text("name", each.name())
                  .Text("value", each.value())
                  .Text("source", source)
                  .Text("flag", each.flag())
                  .End());
  }
  for (const std::string& name : answer->unreached_voters()) {
    context.terminal().Note("Warning: member " + name +
                            " does not answer, so it has not tried the archive. Run `keelctl "
                            "doctor` when it is back.");
  }
  return context.Print(Show(context.style(), {.simple = [&] { return table.DrawPlain(); },
                                              .json = [&] { return array.End() + "\n"; }}));
}

ExitCode RunSettingsList(CommandContext& context) {
  return CallSettings(context, method::kListSettings, api::ListSettingsRequest(),
                      {.is_idempotent = true});
}

// Hosts that were removed before the archive began may have the current key, so it gets a new one.
Status ShowRecoveryKey(CommandContext& context, api::SetSettingRequest* request) {
  KEEL_ASSIGN_OR_RETURN(const std::string key,
                        ReadKeptRecoveryKey(context, context.flags().Text("recovery-key")));
  request->set_recovery_proof(ProveRecoveryKey(key));
  return ChangeBackupKey(context.calls(), key);
}

ExitCode RunSettingsSet(CommandContext& context) {
  if (context.words().size() != 2) {
    return context.Fail(
        ExitCode::kBadArguments,
        "settings set takes a name and a value, such as: settings set archive-retention 30d");
  }
  api::SetSettingRequest request;
  request.set_name(context.words()[0]);
  request.set_new_value(context.words()[1]);
  // A forgotten unit would delete nearly all of that history at once.
  if (request.name() == "max-kept-history-bytes" &&
      ParseNumber<uint64_t>(request.new_value()).value_or(UINT64_MAX) < (1 << 20)) {
    return context.Fail(ExitCode::kBadArguments,
                        request.new_value() +
                            " bytes would leave almost no kept history: add a unit, "
                            "as in 256MiB, or write 1KiB if you want so little");
  }
  request.set_is_plain(context.flags().Switch("plain"));
  const bool has_key = context.flags().IsSet("recovery-key");
  if (request.name() == "archive" ? has_key && request.is_plain() : has_key || request.is_plain()) {
    return context.Fail(ExitCode::kBadArguments,
                        "only the setting archive takes --recovery-key or --plain, and not both");
  }
  Limits limits;
  if (request.name() == "archive") {
    if (const Status led = context.calls().AwaitLeader(); !led.ok()) return context.Fail(led);
    if (const Status shown = has_key ? ShowRecoveryKey(context, &request) : Status(); !shown.ok())
      return context.Fail(shown);
    limits.timeout_us =
        std::max(kArchiveProbeTimeoutUs, context.calls().options().command_timeout_us);
  }
  return CallSettings(context, method::kSetSetting, request, limits);
}

ExitCode RunSettingsReset(CommandContext& context) {
  if (context.words().size() != 1) {
    return context.Fail(ExitCode::kBadArguments, "settings reset takes the name of one setting");
  }
  api::ResetSettingRequest request;
  request.set_name(context.words()[0]);
  return CallSettings(context, method::kResetSetting, request);
}

constexpr std::string_view kSettingsListDetails =
    "SOURCE says where a value comes from: the cluster's settings, which apply to all members, a\n"
    "flag of keeld, or the default. FLAG shows that flag on the member that answered.\n";
constexpr std::string_view kSettingsSetDetails =
    "`settings set archive s3://BUCKET/PREFIX` turns on continuous backups, after the voters\n"
    "have tested that address. If the cluster was set up with `cluster init`, add --recovery-key\n"
    "to encrypt them, or --plain.\n"
    "Lowering archive-retention or max-kept-history-bytes deletes older data.\n";
constexpr Flag kSettingsSetFlags[] = {
    {"recovery-key", 0, FlagKind::kText, "",
     "for archive: the file with the recovery key, which must be kept outside /etc/keel"},
    {"plain", 0, FlagKind::kSwitch, "false", "for archive: do not encrypt the backups"},
};
constexpr std::string_view kSettingsResetDetails =
    "If the setting is also one of etcd's flags, each member goes back to the value of its own\n"
    "flag. `settings reset archive` turns off continuous backups.\n";

const Registration kSettingsCommands(
    heading::kSetup, 50,
    {{"settings list", "", "Lists the settings of the cluster", RunSettingsList,
      kSettingsListDetails},
     {"settings set", "<name> <value>", "Changes a setting on all members, without a restart",
      RunSettingsSet, kSettingsSetDetails, kSettingsSetFlags},
     {"settings reset", "<name>", "Returns a setting to its default", RunSettingsReset,
      kSettingsResetDetails}},
    "The archive, compaction, quota and limits of requests");

}  // namespace
}  // namespace keel::ctl
