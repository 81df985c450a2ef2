// role add, get, list, delete, grant-permission, revoke-permission.
#include <array>

#include "tools/keelctl/calls/methods.h"
#include "tools/keelctl/cli/command.h"
#include "tools/keelctl/commands/requests.h"
#include "tools/keelctl/text/go_text.h"

namespace keel::ctl {
namespace {

ExitCode WrongArguments(CommandContext& context, std::string_view complaint) {
  return context.Fail(ExitCode::kBadArguments, complaint);
}

std::vector<std::string> NamesOf(const google::protobuf::RepeatedPtrField<std::string>& names) {
  return {names.begin(), names.end()};
}

// Returns the range of a permission: one key, a key and an end, a prefix, or a key and all greater
// keys.
Result<KeyRange> PermissionRange(const CommandContext& context, size_t first) {
  const auto& words = context.words();
  const bool prefix = context.flags().Switch("prefix");
  const bool from_key = context.flags().Switch("from-key");
  if (prefix && from_key) {
    return InvalidArgument("--from-key and --prefix flags are mutually exclusive");
  }
  KeyRange range{.key = words[first]};
  if (words.size() > first + 1) {
    if (prefix) return InvalidArgument("unexpected endkey argument with --prefix flag");
    if (from_key) return InvalidArgument("unexpected endkey argument with --from-key flag");
    range.end = words[first + 1];
    return range;
  }
  const std::string zero(1, '\0');
  const bool everything = range.key.empty();
  if (everything) range.key = zero;
  if (prefix) range.end = everything ? zero : PrefixEnd(range.key);
  if (from_key) range.end = zero;
  return range;
}

Result<authpb::Permission::Type> PermissionNamed(const std::string& name) {
  struct Row {
    std::string_view name;
    authpb::Permission::Type type;
  };
  constexpr std::array<Row, 3> kRows = {{{"read", authpb::Permission::READ},
                                         {"write", authpb::Permission::WRITE},
                                         {"readwrite", authpb::Permission::READWRITE}}};
  for (const Row& row : kRows) {
    if (row.name == name) return row.type;
  }
  return InvalidArgument("invalid permission type " + Quote(name) +
                         ": choose read, write or readwrite");
}

ExitCode RunRoleAdd(CommandContext& context) {
  if (context.words().size() != 1) {
    return WrongArguments(context, "role add command requires role name as its argument");
  }
  const std::string& name = context.words()[0];
  pb::AuthRoleAddRequest request;
  request.set_name(name);
  const auto answer = context.calls().Any<pb::AuthRoleAddResponse>(method::kRoleAdd, request);
  if (!answer.ok()) return context.Fail(answer.status());
  return context.Print(PrintDone(context.style(), "Role " + name + " created", *answer));
}

ExitCode RunRoleGet(CommandContext& context) {
  if (context.words().size() != 1) {
    return WrongArguments(context, "role get command requires role name as its argument");
  }
  const std::string& name = context.words()[0];
  pb::AuthRoleGetRequest request;
  request.set_role(name);
  const auto answer = context.calls().Any<pb::AuthRoleGetResponse>(method::kRoleGet, request);
  if (!answer.ok()) return context.Fail(answer.status());
  return context.Print(PrintRole(context.style(), name, *answer));
}

ExitCode RunRoleList(CommandContext& context) {
  const auto answer =
      context.calls().Any<pb::AuthRoleListResponse>(method::kRoleList, pb::AuthRoleListRequest());
  if (!answer.ok()) return context.Fail(answer.status());
  return context.Print(PrintNames(context.style(), NamesOf(answer->roles()), *answer));
}

ExitCode RunRoleDelete(CommandContext& context) {
  if (context.words().size() != 1) {
    return WrongArguments(context, "role delete command requires role name as its argument");
  }
  const std::string& name = context.words()[0];
  pb::AuthRoleDeleteRequest request;
  request.set_role(name);
  const auto answer = context.calls().Any<pb::AuthRoleDeleteResponse>(method::kRoleDelete, request);
  if (!answer.ok()) return context.Fail(answer.status());
  return context.Print(PrintDone(context.style(), "Role " + name + " deleted", *answer));
}

ExitCode RunRoleGrant(CommandContext& context) {
  const auto& words = context.words();
  if (words.size() < 3 || words.size() > 4) {
    return WrongArguments(context,
                          "role grant command requires role name, permission type, and key "
                          "[endkey] as its argument");
  }
  const auto type = PermissionNamed(words[1]);
  if (!type.ok()) return WrongArguments(context, type.status().message());
  const auto range = PermissionRange(context, 2);
  if (!range.ok()) return WrongArguments(context, range.status().message());
  pb::AuthRoleGrantPermissionRequest request;
  request.set_name(words[0]);
  request.mutable_perm()->set_permtype(*type);
  request.mutable_perm()->set_key(range->key);
  request.mutable_perm()->set_range_end(range->end);
  const auto answer =
      context.calls().Any<pb::AuthRoleGrantPermissionResponse>(method::kRoleGrant, request);
  if (!answer.ok()) return context.Fail(answer.status());
  return context.Print(PrintDone(context.style(), "Role " + words[0] + " updated", *answer));
}

ExitCode RunRoleRevoke(CommandContext& context) {
  const auto& words = context.words();
  if (words.size() < 2 || words.size() > 3) {
    return WrongArguments(context,
                          "role revoke-permission command requires role name and key [endkey] as "
                          "its argument");
  }
  const auto range = PermissionRange(context, 1);
  if (!range.ok()) return WrongArguments(context, range.status().message());
  pb::AuthRoleRevokePermissionRequest request;
  request.set_role(words[0]);
  request.set_key(range->key);
  request.set_range_end(range->end);
  const auto answer =
      context.calls().Any<pb::AuthRoleRevokePermissionResponse>(method::kRoleRevoke, request);
  if (!answer.ok()) return context.Fail(answer.status());
  std::string what = "Permission of key " + words[1];
  if (!range->end.empty()) {
    const bool open = range->end == std::string(1, '\0');
    what = "Permission of range [" + words[1] + ", " + (open ? "<open ended>" : range->end + ")");
  }
  return context.Print(
      PrintDone(context.style(), what + " is revoked from role " + words[0], *answer));
}

constexpr Flag kPermissionPrefixFlag = {
    "prefix", 0, FlagKind::kSwitch, "false",
    "the permission applies to all keys that begin with the key"};
constexpr Flag kPermissionFromKeyFlag = {"from-key", 0, FlagKind::kSwitch, "false",
                                         "the permission applies to the key and all greater keys"};

constexpr Flag kPermissionFlags[] = {kPermissionPrefixFlag, kPermissionFromKeyFlag};

const Registration kRoleCommands(
    heading::kAuth, 40,
    {{"role add", "<role name>", "Adds a role", RunRoleAdd},
     {"role get", "<role name>", "Shows the permissions of a role", RunRoleGet},
     {"role list", "", "Lists all roles", RunRoleList},
     {"role delete", "<role name>", "Deletes a role", RunRoleDelete},
     {"role grant-permission", "[options] <role name> <permission type> <key> [endkey]",
      "Grants a role permission to read or write keys", RunRoleGrant, "", kPermissionFlags},
     {"role revoke-permission", "<role name> <key> [endkey]", "Revokes a permission from a role",
      RunRoleRevoke, "", kPermissionFlags}},
    "Roles and their permissions");

}  // namespace
}  // namespace keel::ctl
