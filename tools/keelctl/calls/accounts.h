// Creates users and roles in steps that may be repeated. The calls block, and need the role root.
#pragma once

#include <string>
#include <vector>

#include "keel/types.h"
#include "tools/keelctl/calls/calls.h"

namespace keel::ctl {

struct NewRole {
  std::string name;
  std::vector<keel::KeyRange> reads = {};
  std::vector<keel::KeyRange> writes = {};  // it may read these too
};
// An existing role keeps its other permissions.
Status CreateRole(Calls& calls, const NewRole& role);

struct NewUser {
  std::string name;
  std::string password = {};  // empty: the user needs a certificate
  std::string role;
  std::string hash = {};  // if not empty, the cluster stores this instead of hashing the password
};
// An existing user keeps its password and its other roles.
Status CreateUser(Calls& calls, const NewUser& user);

}  // namespace keel::ctl
