// Compares the decisions of a simulated cluster with a naive model of permissions, while roles
// change at random and members lose power.
#include <algorithm>
#include <map>
#include <set>

#include "api/etcdserverpb/lease.pb.h"
#include "api/etcdserverpb/watch.pb.h"
#include "tests/unit/server/api/services/auth_fixture.h"

namespace keel::api_test {
namespace {

namespace pb = etcdserverpb;

// Keys and the ends of ranges are the letters c to j. The model has one bit for each letter, and
// one for all keys between it and the next letter, so it needs no arithmetic on ranges.
class AuthModel : public AuthTest {
 protected:
  static constexpr uint64_t kLetters = 8;
  struct Bits {
    uint32_t read = 0;
    uint32_t write = 0;
  };

  AuthModel() {
    for (const char* user : {"root", "ann", "bob"}) tokens_[user] = As(user);
  }

  Status Send(const std::string& method, const google::protobuf::Message& request,
              const std::string& user) {
    return cluster_
        .CallBytes("/etcdserverpb." + method, net::SerializeMessage(request), prng_.Below(3),
                   tokens_[user])
        .status;
  }

  static std::string Letter(uint64_t number) { return {static_cast<char>('c' + number)}; }
  template <class Message>
  uint32_t DrawRange(Message* message) {
    const uint64_t begin = prng_.Below(kLetters);
    const uint64_t end = std::min(begin + prng_.Below(4), kLetters);
    message->set_key(Letter(begin));
    if (end == begin) return 1U << 2 * begin;
    message->set_range_end(end == kLetters ? std::string(1, '\0') : Letter(end));
    return (1U << 2 * end) - (1U << 2 * begin);
  }

  // Fills an operation, and adds the permissions that it needs.
  void DrawOp(pb::RequestOp* op, int depth, Bits* needs) {
    const uint64_t choice = prng_.Below(depth < 3 ? 4 : 3);
    const bool previous = prng_.OneIn(3);
    uint32_t written = 0;
    if (choice == 0) {
      needs->read |= DrawRange(op->mutable_request_range());
    } else if (choice == 1) {
      const uint64_t key = prng_.Below(kLetters);
      op->mutable_request_put()->set_key(Letter(key));
      op->mutable_request_put()->set_prev_kv(previous);
      written = 1U << 2 * key;
    } else if (choice == 2) {
      written = DrawRange(op->mutable_request_delete_range());
      op->mutable_request_delete_range()->set_prev_kv(previous);
    } else {
      pb::TxnRequest* const txn = op->mutable_request_txn();
      if (prng_.OneIn(2)) needs->read |= DrawRange(txn->add_compare());
      // One branch is enough in a nested transaction, whose branches must not write the same key.
      DrawOp(prng_.OneIn(2) ? txn->add_success() : txn->add_failure(), depth + 1, needs);
      if (depth == 0 && txn->failure().empty()) DrawOp(txn->add_failure(), depth + 1, needs);
    }
    needs->write |= written;
    if (previous) needs->read |= written;
  }

  void ChangeRoles() {
    const std::string role = "r" + std::to_string(prng_.Below(4));
    pb::AuthRoleAddRequest named;  // RoleDelete has the same fields
    named.set_name(role);
    if (!roles_.contains(role)) {
      roles_[role];
      ASSERT_EQ(Send("Auth/RoleAdd", named, "root"), Status());
    } else if (prng_.OneIn(20)) {
      roles_.erase(role);
      for (auto& [user, held] : held_) held.erase(role);
      ASSERT_EQ(Send("Auth/RoleDelete", named, "root"), Status());
    } else if (prng_.OneIn(3)) {
      pb::AuthUserGrantRoleRequest grant;  // UserRevokeRole has the same fields
      grant.set_user(prng_.OneIn(2) ? "ann" : "bob");
      grant.set_role(role);
      const bool grants = held_[grant.user()].insert(role).second;
      if (!grants) held_[grant.user()].erase(role);
      ASSERT_EQ(Send(grants ? "Auth/UserGrantRole" : "Auth/UserRevokeRole", grant, "root"),
                Status());
    } else {
      ChangePermission(role);
    }
  }
  void ChangePermission(const std::string& role) {
    pb::AuthRoleRevokePermissionRequest revoke;
    revoke.set_role(role);
    const uint32_t range = DrawRange(&revoke);
    if (prng_.OneIn(2) && roles_[role].erase(range) != 0) {
      ASSERT_EQ(Send("Auth/RoleRevokePermission", revoke, "root"), Status());
      return;
    }
    pb::AuthRoleGrantPermissionRequest grant;
    grant.set_name(role);
    grant.mutable_perm()->set_key(revoke.key());
    grant.mutable_perm()->set_range_end(revoke.range_end());
    roles_[role][range] = static_cast<authpb::Permission::Type>(prng_.Below(3));
    grant.mutable_perm()->set_permtype(roles_[role][range]);
    ASSERT_EQ(Send("Auth/RoleGrantPermission", grant, "root"), Status());
  }

  void Compare(const std::string& user, Bits needs, const Status& got,
               const google::protobuf::Message& request) {
    for (const std::string& role : held_[user]) {
      for (const auto& [range, type] : roles_[role]) {
        if (type != authpb::Permission::WRITE) needs.read &= ~range;
        if (type != authpb::Permission::READ) needs.write &= ~range;
      }
    }
    const bool may = (needs.read | needs.write) == 0;
    ++(may ? allowed_ : denied_);
    ASSERT_EQ(got, may ? Status() : kDenied) << request.GetTypeName() << request.ShortDebugString();
  }

  void TryKeys(const std::string& user) {
    pb::RequestOp op;
    Bits needs;
    DrawOp(&op, 0, &needs);
    Status got;
    if (op.has_request_range()) got = Send("KV/Range", op.request_range(), user);
    if (op.has_request_put()) got = Send("KV/Put", op.request_put(), user);
    if (op.has_request_txn()) got = Send("KV/Txn", op.request_txn(), user);
    if (op.has_request_delete_range())
      got = Send("KV/DeleteRange", op.request_delete_range(), user);
    Compare(user, needs, got, op);
  }
  void TryWatch(const std::string& user) {
    pb::WatchRequest watch;
    const Bits needs{.read = DrawRange(watch.mutable_create_request())};
    Stream stream(&cluster_, "/etcdserverpb.Watch/Watch", prng_.Below(3), tokens_[user]);
    stream.Send(watch);
    pb::WatchResponse response;
    ASSERT_TRUE(stream.Next(&response)) << stream.log().status;
    stream.Cancel();
    Compare(user, needs, response.cancel_reason().ends_with(kDenied.message()) ? kDenied : Status(),
            watch);
  }
  void TryLease(const std::string& user) {
    pb::LeaseGrantRequest grant;
    grant.set_id(++leases_);
    grant.set_ttl(60);
    ASSERT_EQ(Send("Lease/LeaseGrant", grant, user), Status());
    uint32_t attached = 0;
    for (const uint64_t key : {prng_.Below(kLetters), prng_.Below(kLetters)}) {
      ASSERT_EQ(
          cluster_.Put(Letter(key), "", {.lease = leases_, .metadata = tokens_["root"]}).status,
          Status());
      attached |= 1U << 2 * key;
    }
    pb::LeaseRevokeRequest lease;  // also fits other lease requests: the id field is the same
    lease.set_id(leases_);
    cluster_.RunFor(100'000);  // a renewal is checked against the member's own state
    pb::LeaseTimeToLiveRequest time;
    time.set_id(leases_);
    time.set_keys(true);
    Compare(user, {.read = attached}, Send("Lease/LeaseTimeToLive", time, user), time);
    Compare(user, {.write = attached}, Send("Lease/LeaseKeepAlive", lease, user), lease);
    Compare(user, {.write = attached}, Send("Lease/LeaseRevoke", lease, user), lease);
  }

  void RestartAMember() {
    const size_t member = prng_.Below(3);
    cluster_.Kill(member);
    cluster_.Start(member);
    ASSERT_TRUE(cluster_.sim().RunUntilSettled());
    ASSERT_TRUE(cluster_.RunUntil([&] { return cluster_.sim().at(member).node().holds_state(); }));
    for (auto& [user, token] : tokens_) token = As(user);
  }
  void ExpectEqualMembers() {
    ASSERT_TRUE(cluster_.sim().RunUntilEqual());
    const auto first = cluster_.sim().at(0).node().view();
    for (size_t i = 1; i < 3; ++i) {
      const auto other = cluster_.sim().at(i).node().view();
      EXPECT_TRUE(other->auth().users() == first->auth().users());
      EXPECT_TRUE(other->auth().roles() == first->auth().roles());
      EXPECT_EQ(other->auth().revision(), first->auth().revision());
    }
  }

  Prng prng_{7};
  std::map<std::string, net::Metadata> tokens_;
  std::map<std::string, std::map<uint32_t, authpb::Permission::Type>> roles_;
  std::map<std::string, std::set<std::string>> held_;
  int64_t leases_ = 0;
  int allowed_ = 0;
  int denied_ = 0;
};

TEST_F(AuthModel, RandomDecisionsAgreeWithANaiveModel) {
  for (int round = 1; allowed_ + denied_ < 15'000 && !HasFailure(); ++round) {
    const std::string user = prng_.OneIn(2) ? "ann" : "bob";
    ChangeRoles();
    // These requests may reach a member that has not applied the change yet.
    for (int i = 0; i < 20; ++i) TryKeys(user);
    if (round % 50 == 0) RestartAMember();
    ExpectEqualMembers();
    for (int i = 0; i < 30; ++i) TryWatch(user);
    TryLease(user);
  }
  EXPECT_GT(allowed_, 2'000);
  EXPECT_GT(denied_, 2'000);
}

}  // namespace
}  // namespace keel::api_test
