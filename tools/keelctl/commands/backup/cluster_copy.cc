#include "tools/keelctl/commands/backup/cluster_copy.h"

#include <algorithm>

#include "base/text.h"
#include "tools/keelctl/calls/methods.h"
#include "tools/keelctl/standby/login.h"
#include "tools/keelctl/text/shell_command.h"

namespace keel::ctl {
namespace {

// Copies and hashes read and write more at once than other commands.
constexpr uint64_t kCopyTimeoutUsMin = 30'000'000;

}  // namespace

CallsOptions TargetOptions(const CommandContext& context) {
  CallsOptions options = context.settings().calls;
  options.command_timeout_us = std::max(options.command_timeout_us, kCopyTimeoutUsMin);
  if (context.flags().IsSet("to")) options.endpoints = Split(context.flags().Text("to"), ',');
  return options;
}

Result<CallsOptions> SourceOptions(const CommandContext& context) {
  const FlagValues& flags = context.flags();
  const std::string& directory = flags.Text("from-login");
  if (!context.words().empty() || (flags.Text("from").empty() && directory.empty()))
    return InvalidArgument("give --from ENDPOINTS or --from-login DIRECTORY, and no arguments");
  CallsOptions options = TargetOptions(context);
  if (!directory.empty()) KEEL_RETURN_IF_ERROR(UseLogin(directory, &options));
  if (!flags.Text("from").empty()) options.endpoints = Split(flags.Text("from"), ',');
  options.avoid_fenced = false;  // a switchover fences the source, and then finishes the copy
  if (flags.IsSet("from-cacert") || flags.IsSet("from-cert") || flags.IsSet("from-key")) {
    options.tls = {.certificate_file = flags.Text("from-cert"),
                   .key_file = flags.Text("from-key"),
                   .trusted_ca_file = flags.Text("from-cacert")};
  }
  if (const std::string& login = flags.Text("from-user"); !login.empty()) {
    options.user = login.substr(0, login.find(':'));
    options.password = login.substr(std::min(login.size(), options.user.size() + 1));
  }
  return options;
}

Copier::Options CopierOptions(const CommandContext& context, const CallsOptions& source) {
  const CallsOptions target = TargetOptions(context);
  // A standby's login is no root, so it is of no use at the target.
  const CallsOptions& root = context.flags().Text("from-login").empty() ? source : target;
  return {.target = target,
          .source_user = root.user,
          .source_password = root.password,
          .login_directory =
              context.flags().Text("from").empty() ? context.flags().Text("from-login") : "",
          .drops_encryption = context.flags().Switch("drop-encryption")};
}

ExitCode FailToCopy(const CommandContext& context, const Status& status) {
  if (status.code() != Code::kCancelled) return context.Fail(status);
  return context.Fail(ExitCode::kInterrupted, "interrupted; the same command continues the copy");
}

ExitCode FollowUntilPromoted(CommandContext& context, Copier* copier) {
  Status status = copier->Copy(Copier::Round::kCatchUp);
  if (status.ok()) {
    context.Out("The standby has caught up, at revision " +
                std::to_string(copier->revision().value()) +
                ". It follows the source until it is promoted or this command is interrupted.\n");
  }
  while (status.ok()) status = copier->Copy(Copier::Round::kFollow);
  if (status.code() != Code::kAlreadyExists) return FailToCopy(context, status);
  context.Out("The standby has been promoted.\n");
  return ExitCode::kSuccess;
}

Status Promote(Calls& calls, const kv::PromoteOp& op) {
  api::PromoteRequest request;
  request.set_bump_revision(op.bump_revision);
  request.set_holds_leases(op.holds_leases);
  request.set_skipped_ids(op.skipped_ids);
  const Status promoted =
      calls
          .Any<api::StandbyResponse>(method::kStandbyPromote, request,
                                     {.uninterruptible = true, .is_idempotent = true})
          .status();
  if (promoted.ok()) return {};
  const auto now = ReadStandby(calls);
  return now.ok() && !now->is_standby() ? Status() : promoted;
}

Result<api::StandbyResponse> SetFence(Calls& source, api::FenceStep step, uint64_t target_id,
                                      const CallsOptions& target) {
  std::vector<std::string> urls = target.endpoints;
  for (std::string& url : urls) {
    if (url.find("://") == std::string::npos) url.insert(0, target.tls ? "https://" : "http://");
  }
  api::FenceRequest request;
  request.set_target_urls(Join(urls, ","));
  request.set_fence(step);
  request.set_target_id(target_id);
  return source.Any<api::StandbyResponse>(method::kFence, request, {.is_idempotent = true});
}

std::string CommandFor(const CallsOptions& options, const std::string& words) {
  std::string command = "keelctl " + words;
  const auto add = [&command](const std::string& flag, const std::string& value) {
    if (!value.empty()) command += " --" + flag + "=" + ShellQuote(value);
  };
  add("endpoints", Join(options.endpoints, ","));
  add("user", options.user);
  if (options.tls.has_value()) {
    add("cacert", options.tls->trusted_ca_file);
    add("cert", options.tls->certificate_file);
    add("key", options.tls->key_file);
  }
  return command;
}

std::string ExplainHeldLeases(const CallsOptions& target) {
  return "The source can still renew leases, so no lease expires at the target until you have "
         "stopped all members of the source, and run:\n  " +
         CommandFor(target, "switchover confirm") + "\n";
}

}  // namespace keel::ctl
