// app add, list and remove: the user, the role and the credentials of an application.
#include <algorithm>
#include <filesystem>

#include "api/errors/list.h"
#include "api/releases/records.h"
#include "base/bytes.h"
#include "base/crypto/crypt.h"
#include "base/fs/read_file.h"
#include "base/text.h"
#include "keel/services.h"
#include "kv/auth/auth_state.h"
#include "net/io/url.h"
#include "server/auth/password_hasher.h"
#include "server/node/members/membership.h"
#include "tools/keelctl/calls/accounts.h"
#include "tools/keelctl/calls/methods.h"
#include "tools/keelctl/cli/command.h"
#include "tools/keelctl/commands/setup/shared.h"
#include "tools/keelctl/output/json.h"
#include "tools/keelctl/output/print_changes.h"
#include "tools/keelctl/text/file.h"
#include "tools/keelctl/text/shell_command.h"

namespace keel::ctl {
namespace {

constexpr size_t kAppPasswordBytes = 20;

Result<NewRole> RoleOfApp(const FlagValues& flags, const std::string& name) {
  using keel::KeyRange;
  NewRole role{.name = "app-" + name};
  const auto list = [&flags](const char* flag) { return SplitList(Join(flags.All(flag), ",")); };
  std::vector<KeyRange>& data = flags.Switch("read-only") ? role.reads : role.writes;
  for (const std::string& prefix : list("prefix")) {
    data.push_back(KeyRange::Prefix(prefix));
    data.push_back(KeyRange::Prefix("__keel/locks/" + prefix));
  }
  for (const std::string& prefix : list("config")) {
    KEEL_RETURN_IF_ERROR(releases::CheckConfigPrefix(prefix));
    for (const std::string& own : list("prefix")) {
      if (own.starts_with(prefix) || prefix.starts_with(own)) {
        return InvalidArgument("--config " + prefix + " shares keys with --prefix " + own +
                               ": use one such as config/" + name + "/");
      }
    }
    for (const std::string& keys :
         {prefix, releases::ReleaseKey(prefix), releases::CandidatePrefix(prefix)})
      role.reads.push_back(KeyRange::Prefix(keys));
    role.writes.push_back(KeyRange::Prefix(releases::kInstancesPrefix + prefix));
  }
  for (const std::string& service : list("service")) {
    KEEL_RETURN_IF_ERROR(CheckServiceName(service));
    role.reads.push_back(KeyRange::Prefix(kServicesPrefix));
    role.writes.push_back(KeyRange::Prefix(kServicesPrefix + service + "/"));
  }
  if (flags.Switch("standby")) {
    if (!role.reads.empty() || !role.writes.empty())
      return InvalidArgument("a standby reads all keys and writes none: give only --standby");
    role.reads.push_back(KeyRange::Prefix(""));
  }
  if (role.reads.empty() && role.writes.empty()) {
    return InvalidArgument("name the application's keys, as in --prefix " + name +
                           "/ --config config/" + name + "/ --service " + name);
  }
  return role;
}

// Returns the password that an earlier run has written for this user, or "" if there is no file.
Result<std::string> ReadAppPassword(const std::filesystem::path& file, const std::string& name) {
  const Result<std::string> text = ReadFile(file);
  if (text.status().code() == Code::kNotFound) return std::string();
  KEEL_RETURN_IF_ERROR(text.status());
  const std::string start = "KEELCTL_USER=" + ShellQuote(name) + "\nKEELCTL_PASSWORD=";
  const size_t at = text->find(start);
  if (at != std::string::npos) return Split(text->substr(at + start.size()), '\n').front();
  return FailedPrecondition(file.string() + " belongs to another user: choose another --dir");
}

Status WriteCredentials(Calls& calls, const NewUser& user, const std::filesystem::path& file) {
  KEEL_ASSIGN_OR_RETURN(const auto list, calls.Any<pb::MemberListResponse>(
                                             method::kMemberList, pb::MemberListRequest()));
  std::vector<std::string> urls;
  for (const pb::Member& member : list.members()) {
    if (member.islearner() || member.clienturls().empty()) continue;
    // systemd and Docker read this file by other rules than a shell.
    KEEL_RETURN_IF_ERROR(net::ParseUrl(member.clienturls(0), {.allows_unix = false}).status());
    urls.push_back(member.clienturls(0));
  }
  std::string text = "KEELCTL_ENDPOINTS=" + ShellQuote(Join(urls, ",")) + "\n";
  if (const auto& tls = calls.options().tls; tls.has_value() && !tls->trusted_ca_file.empty()) {
    const std::string copy = file.parent_path() / "ca.pem";
    KEEL_ASSIGN_OR_RETURN(const std::string ca, ReadFile(tls->trusted_ca_file));
    if (ca.find("PRIVATE KEY") != std::string::npos) {
      return FailedPrecondition(tls->trusted_ca_file +
                                " also contains a key: give --cacert only the CA");
    }
    KEEL_RETURN_IF_ERROR(WriteFile(copy, ca, 0644));
    text += "KEELCTL_CACERT=" + ShellQuote(copy) + "\n";
  }
  return WriteFile(file, text + "KEELCTL_USER=" + ShellQuote(user.name) +
                             "\nKEELCTL_PASSWORD=" + user.password + "\n");
}

Status TryLogin(Calls& calls, const NewUser& user) {
  pb::AuthenticateRequest login;
  login.set_name(user.name);
  login.set_password(user.password);
  return calls.Any<pb::AuthenticateResponse>(method::kAuthenticate, login, {.is_idempotent = true})
      .status();
}

// An earlier run, or a thief, may have given the role more than this request names.
Status CheckRole(Calls& calls, const NewRole& role) {
  pb::AuthRoleGetRequest request;
  request.set_role(role.name);
  const auto found = calls.Any<pb::AuthRoleGetResponse>(method::kRoleGet, request);
  if (HasReason(found.status(), ApiError::kRoleNotFound)) return {};
  KEEL_RETURN_IF_ERROR(found.status());
  for (const authpb::Permission& permission : found->perm()) {
    const auto is_same = [&](const keel::KeyRange& range) {
      return range.begin == permission.key() && range.end == permission.range_end();
    };
    if (std::ranges::any_of(role.reads, is_same) || std::ranges::any_of(role.writes, is_same))
      continue;
    return FailedPrecondition("the role " + role.name + " also has a permission for " +
                              Printable(permission.key()) +
                              ": name all keys of the application, or take it away with `keelctl "
                              "role revoke-permission`");
  }
  return {};
}

// The credentials must give nothing but what this command has granted to the application.
Status CheckNoOtherRights(Calls& calls, const std::string& user, const NewRole& role,
                          bool is_standby) {
  if (is_standby) KEEL_RETURN_IF_ERROR(CheckRole(calls, {.name = kv::AuthState::kStandby}));
  pb::AuthUserGetRequest request;
  request.set_name(user);
  const auto found = calls.Any<pb::AuthUserGetResponse>(method::kUserGet, request);
  if (HasReason(found.status(), ApiError::kUserNotFound)) return CheckRole(calls, role);
  KEEL_RETURN_IF_ERROR(found.status());
  for (const std::string& held : found->roles()) {
    if (held == role.name || (is_standby && held == kv::AuthState::kStandby)) continue;
    return FailedPrecondition(
        "the user " + user + " exists, and has the role " + held +
        ": choose another name, or manage this user with `keelctl user` and `keelctl role`");
  }
  return CheckRole(calls, role);
}

// Keeps the password of an existing user, unless the operator wants a new one.
Status ChoosePassword(CommandContext& context, const std::filesystem::path& file, NewUser* user) {
  Calls& calls = context.calls();
  KEEL_ASSIGN_OR_RETURN(const auto users, calls.Any<pb::AuthUserListResponse>(
                                              method::kUserList, pb::AuthUserListRequest()));
  KEEL_ASSIGN_OR_RETURN(user->password, ReadAppPassword(file, user->name));
  const bool exists = std::ranges::count(users.users(), user->name) > 0;
  const FlagValues& flags = context.flags();
  std::vector<std::string> valid;
  if (exists && (!flags.Switch("new-password") || flags.Switch("keep-old"))) {
    const Status login = TryLogin(calls, *user);
    if (HasReason(login, ApiError::kAuthFailed)) {
      return FailedPrecondition("the user " + user->name + " exists, and " + file.string() +
                                " does not have its password: give the --dir that has it, or only "
                                "--new-password, which locks out the programs with the old one");
    }
    KEEL_RETURN_IF_ERROR(login);
    valid.push_back(user->password);
  }
  // The password of a deleted user may have been stolen, so it is never used again.
  if (!exists || flags.Switch("new-password")) {
    KEEL_ASSIGN_OR_RETURN(const std::string random, RandomBytes(kAppPasswordBytes));
    user->password = keel::Hex(random);
    valid.insert(valid.begin(), user->password);
  }
  KEEL_ASSIGN_OR_RETURN(user->hash, auth::PasswordHasher::HashRandom(valid));
  return {};
}

Status GrantStandbyRole(Calls& calls, NewUser user) {
  user.role = kv::AuthState::kStandby;
  KEEL_RETURN_IF_ERROR(CreateRole(calls, {.name = user.role}));
  return CreateUser(calls, user);
}

std::string ExplainLogin(const FlagValues& flags, const NewUser& user,
                         const std::filesystem::path& file) {
  const std::string directory = file.parent_path();
  const std::string use =
      flags.Switch("standby")
          ? "The user " + user.name + " may copy and fence this cluster, but change no key. Copy " +
                directory +
                " to the standby's host, and run there:\n\n  keelctl standby follow --from-login " +
                ShellQuote(directory) + "\n"
          : "The user " + user.name + " has the role " + user.role + ". Copy " + directory +
                " to the application's host,\ncorrect the path in keel.env if it "
                "changes, and load the variables:\n\n  set -a; . " +
                ShellQuote(file) + "; set +a\n";
  return use + (flags.Switch("keep-old")
                    ? "\nThe old password works too, until you repeat this with "
                      "--drop-old in place of the two flags.\n"
                    : "");
}

Status AddApp(CommandContext& context) {
  const std::string name = context.words().size() == 1 ? context.words()[0] : "";
  if (!node::IsPlainName(name) || name == "root") {
    return InvalidArgument(
        "give the application one name other than root, of letters, digits, dots, hyphens and "
        "underscores");
  }
  const bool keeps_old = context.flags().Switch("keep-old");
  if (keeps_old && (!context.flags().Switch("new-password") || context.flags().Switch("drop-old")))
    return InvalidArgument("--keep-old needs --new-password, and --drop-old comes in a later run");
  KEEL_ASSIGN_OR_RETURN(const NewRole role, RoleOfApp(context.flags(), name));
  Calls& calls = context.calls();
  KEEL_ASSIGN_OR_RETURN(const auto auth, calls.Any<pb::AuthStatusResponse>(
                                             method::kAuthStatus, pb::AuthStatusRequest()));
  if (!auth.enabled()) {
    return FailedPrecondition(
        "this cluster has no logins, so everybody may do everything: run `keelctl auth enable` "
        "first");
  }
  const std::string directory =
      context.flags().Text("dir").empty() ? name : context.flags().Text("dir");
  std::error_code error;
  const std::filesystem::path file = std::filesystem::absolute(directory, error) / "keel.env";
  const std::filesystem::path overlap = file.parent_path() / "old-password-kept";
  if (keeps_old && std::filesystem::exists(overlap, error)) {
    return FailedPrecondition(
        "two passwords are valid already, and a third would end the oldest: use --drop-old first");
  }
  NewUser user{.name = name, .role = role.name};
  const bool is_standby = context.flags().Switch("standby");
  KEEL_RETURN_IF_ERROR(CheckNoOtherRights(calls, name, role, is_standby));
  KEEL_RETURN_IF_ERROR(ChoosePassword(context, file, &user));
  std::filesystem::create_directories(directory, error);
  if (error) return ErrnoStatus(error.value(), directory);
  // After an interruption, the file must have a password with which the command can be repeated.
  if (!keeps_old) KEEL_RETURN_IF_ERROR(WriteCredentials(calls, user, file));
  KEEL_RETURN_IF_ERROR(CreateRole(calls, role));
  KEEL_RETURN_IF_ERROR(CreateUser(calls, user));
  if (is_standby) KEEL_RETURN_IF_ERROR(GrantStandbyRole(calls, user));
  if (context.flags().Switch("new-password") || context.flags().Switch("drop-old")) {
    pb::AuthUserChangePasswordRequest change;
    change.set_name(name);
    change.set_hashedpassword(EncodeBase64(user.hash));
    KEEL_RETURN_IF_ERROR(
        calls.Any<pb::AuthUserChangePasswordResponse>(method::kUserPassword, change).status());
    std::filesystem::remove(overlap, error);
  }
  if (keeps_old) {
    KEEL_RETURN_IF_ERROR(WriteCredentials(calls, user, file));
    KEEL_RETURN_IF_ERROR(WriteFile(overlap, ""));
  }
  KEEL_RETURN_IF_ERROR(TryLogin(calls, user));
  PrintAdvice(context, ExplainLogin(context.flags(), user, file));
  return {};
}

ExitCode RunAppAdd(CommandContext& context) { return RunSetupCommand(context, AddApp); }

// An application is a user NAME that has the role app-NAME.
Status ListApps(CommandContext& context) {
  Calls& calls = context.calls();
  KEEL_ASSIGN_OR_RETURN(const auto users, calls.Any<pb::AuthUserListResponse>(
                                              method::kUserList, pb::AuthUserListRequest()));
  JsonArray json;
  std::string text;
  for (const std::string& name : users.users()) {
    pb::AuthUserGetRequest request;
    request.set_name(name);
    KEEL_ASSIGN_OR_RETURN(const auto user,
                          calls.Any<pb::AuthUserGetResponse>(method::kUserGet, request));
    if (std::ranges::count(user.roles(), "app-" + name) == 0) continue;
    json.Add(JsonObject().Text("name", name).Text("role", "app-" + name).End());
    text += Printable(name) + "\n";
  }
  context.Out(context.style().format == Format::kJson ? json.End() + "\n" : text);
  return {};
}

// The role goes last, so that an interrupted run can be repeated.
Status RemoveApp(CommandContext& context) {
  if (context.words().size() != 1)
    return InvalidArgument("name one application of `keelctl app list`");
  Calls& calls = context.calls();
  const std::string& name = context.words()[0];
  pb::AuthRoleGetRequest role;
  role.set_role("app-" + name);
  KEEL_RETURN_IF_ERROR(calls.Any<pb::AuthRoleGetResponse>(method::kRoleGet, role)
                           .status()
                           .WithContext("cannot find the application " + name));
  pb::AuthUserGetRequest get;
  get.set_name(name);
  const auto found = calls.Any<pb::AuthUserGetResponse>(method::kUserGet, get);
  if (!HasReason(found.status(), ApiError::kUserNotFound)) {
    KEEL_RETURN_IF_ERROR(found.status());
    if (std::ranges::count(found->roles(), role.role()) == 0) {
      return FailedPrecondition("the user " + name +
                                " is not an application: use `keelctl user delete`");
    }
    pb::AuthUserDeleteRequest user;
    user.set_name(name);
    KEEL_RETURN_IF_ERROR(calls.Any<pb::AuthUserDeleteResponse>(method::kUserDelete, user).status());
  }
  pb::AuthRoleDeleteRequest drop;
  drop.set_role(role.role());
  KEEL_RETURN_IF_ERROR(calls.Any<pb::AuthRoleDeleteResponse>(method::kRoleDelete, drop).status());
  PrintAdvice(context, "The application " + name + " can no longer log in. Its keys stay.\n");
  return {};
}

ExitCode RunAppList(CommandContext& context) { return RunSetupCommand(context, ListApps); }
ExitCode RunAppRemove(CommandContext& context) { return RunSetupCommand(context, RemoveApp); }

constexpr Flag kAppAddFlags[] = {
    {"prefix", 0, FlagKind::kList, "", "the prefixes of its data and locks, such as shop/"},
    {"read-only", 0, FlagKind::kSwitch, "false", "the application may not change these keys"},
    {"config", 0, FlagKind::kList, "", "the prefixes of its live config, which it may only read"},
    {"service", 0, FlagKind::kList, "",
     "the service names that it may register; it can then discover all services"},
    {"standby", 0, FlagKind::kSwitch, "false",
     "create a login for `standby follow`, which may read everything and fence this cluster"},
    {"dir", 0, FlagKind::kText, "", "the directory for its credentials; by default its name"},
    {"new-password", 0, FlagKind::kSwitch, "false", "replace the password of an existing user"},
    {"keep-old", 0, FlagKind::kSwitch, "false",
     "with --new-password: keep the old password in --dir valid too"},
    {"drop-old", 0, FlagKind::kSwitch, "false", "revoke the old password that --keep-old has kept"},
};
constexpr std::string_view kAppAddDetails =
    "Makes a user with a random password, and the role app-NAME for its data, config and "
    "services.\n"
    "It writes ca.pem and keel.env, whose variables keelctl and all libraries read. If you repeat\n"
    "it with the same directory, it keeps the password and adds the permissions.\n"
    "\n"
    "  keelctl app add checkout --prefix shop/ --config config/shop/ --service orders\n";

const Registration kAppCommand(
    heading::kSetup, 40,
    {{"app add", "<name> [options]", "Gives an application a user, a role and credentials",
      RunAppAdd, kAppAddDetails, kAppAddFlags},
     {"app list", "", "Lists the applications", RunAppList},
     {"app remove", "<name>", "Deletes the user and the role of an application", RunAppRemove}},
    "Users, roles and credentials for applications");

}  // namespace
}  // namespace keel::ctl
