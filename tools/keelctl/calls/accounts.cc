#include "tools/keelctl/calls/accounts.h"

#include "api/errors/list.h"
#include "api/etcdserverpb/auth.pb.h"
#include "base/text.h"
#include "tools/keelctl/calls/methods.h"

namespace keel::ctl {

namespace pb = etcdserverpb;

Status CreateRole(Calls& calls, const NewRole& role) {
  pb::AuthRoleAddRequest add;
  add.set_name(role.name);
  const Status added = calls.Any<pb::AuthRoleAddResponse>(method::kRoleAdd, add).status();
  if (!HasReason(added, ApiError::kRoleExists)) KEEL_RETURN_IF_ERROR(added);
  for (const auto* ranges : {&role.reads, &role.writes}) {
    for (const keel::KeyRange& range : *ranges) {
      pb::AuthRoleGrantPermissionRequest grant;
      grant.set_name(role.name);
      grant.mutable_perm()->set_permtype(ranges == &role.reads ? authpb::Permission::READ
                                                               : authpb::Permission::READWRITE);
      grant.mutable_perm()->set_key(range.begin);
      grant.mutable_perm()->set_range_end(range.end);
      KEEL_RETURN_IF_ERROR(
          calls.Any<pb::AuthRoleGrantPermissionResponse>(method::kRoleGrant, grant).status());
    }
  }
  return {};
}

Status CreateUser(Calls& calls, const NewUser& user) {
  pb::AuthUserAddRequest add;
  add.set_name(user.name);
  user.hash.empty() ? add.set_password(user.password)
                    : add.set_hashedpassword(EncodeBase64(user.hash));
  add.mutable_options()->set_no_password(user.password.empty());
  const Status added = calls.Any<pb::AuthUserAddResponse>(method::kUserAdd, add).status();
  if (!HasReason(added, ApiError::kUserExists)) KEEL_RETURN_IF_ERROR(added);
  pb::AuthUserGrantRoleRequest grant;
  grant.set_user(user.name);
  grant.set_role(user.role);
  return calls.Any<pb::AuthUserGrantRoleResponse>(method::kUserGrantRole, grant).status();
}

}  // namespace keel::ctl
