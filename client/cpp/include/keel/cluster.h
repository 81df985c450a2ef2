// Lists the members of the cluster. `keelctl member` changes them.
//
// Cluster takes the options of a Kv (keel/kv.h); any thread may use it.
#pragma once

#include <string>
#include <utility>
#include <vector>

#include "keel/async.h"
#include "keel/kv.h"
#include "keel/types.h"

namespace keel {

struct Member {
  NodeId id;
  std::string name;  // empty until the member has started
  std::vector<std::string> peer_urls;
  std::vector<std::string> client_urls;  // empty until the member has started
  bool learner = false;
};

struct MemberListRequest {
  bool linearizable = true;
};
struct MembersResult {
  Header header;
  std::vector<Member> members;
};

class Cluster {
 public:
  explicit Cluster(const Kv& kv) : view_(kv.view()) {}

  KEEL_OPERATION(Result<MembersResult>, List, MemberListRequest);

 private:
  View view_;
};

}  // namespace keel
