// Tests of permissions: on key ranges, on the keys of leases, and after the permissions have
// changed.
#include <gtest/gtest.h>

#include <string>
#include <vector>

#include "tests/support/kv/store_world.h"

namespace keel::kv {
namespace {

class AuthTest : public testing::Test {
 protected:
  AuthTest() {
    Do({.action = AuthAction::kUserAdd, .user = "root"});
    Do({.action = AuthAction::kUserGrantRole, .user = "root", .role = "root"});
    Do({.action = AuthAction::kUserAdd, .user = "ann"});
    Do({.action = AuthAction::kRoleAdd, .role = "r"});
    Do({.action = AuthAction::kUserGrantRole, .user = "ann", .role = "r"});
    Grant(PermissionKind::kReadWrite, {.begin = "b", .end = "d"});
    Grant(PermissionKind::kReadWrite, {.begin = "d", .end = "f"});
    Grant(PermissionKind::kRead, {.begin = "x", .end = {}});
    Do({.action = AuthAction::kEnable});
  }
  void Do(const AuthOp& op) {
    ASSERT_EQ(world_.Apply(op, Root()).error, KvError::kNone) << static_cast<int>(op.action);
  }
  void Grant(PermissionKind kind, const KeyRange& keys) {
    Do({.action = AuthAction::kRoleGrantPermission,
        .role = "r",
        .permission = {.kind = kind, .keys = keys}});
  }
  Origin Root() { return As("root"); }
  Origin As(const std::string& user) {
    return {.user = user, .auth_revision = world_.store().state().auth_revision};
  }

  StoreWorld world_;
};

TEST_F(AuthTest, AUserMayHaveAsManyLeasesAsAreStillFree) {
  world_.Apply(SettingsOp{{{Setting::kMaxLeases, SettingAction::kSet, "4"}}}, Root());
  Do({.action = AuthAction::kUserAdd, .user = "bob"});
  const auto grant = [this](uint64_t id, const std::string& user) {
    world_.Restart();
    return world_.Apply(LeaseGrantOp{.id = LeaseId(id), .ttl_s = 600}, As(user)).error;
  };
  for (const uint64_t id : {1, 2}) EXPECT_EQ(grant(id, "ann"), KvError::kNone);
  world_.Apply(LeaseCheckpointOp{.remainders = {{.id = LeaseId(1), .remaining_s = 5}}}, Root());
  EXPECT_EQ(grant(3, "ann"), KvError::kTooManyLeases);
  EXPECT_EQ(grant(3, "bob"), KvError::kNone);
  EXPECT_EQ(grant(4, "bob"), KvError::kTooManyLeases);
  EXPECT_EQ(grant(4, "root"), KvError::kNone);
  for (const uint64_t id : {1, 4}) {
    EXPECT_EQ(world_.Apply(LeaseRevokeOp{.ids = {LeaseId(id)}}, Root()).error, KvError::kNone);
  }
  EXPECT_EQ(world_.Apply(LeaseGrantOp{.id = LeaseId(7), .ttl_s = 9}, As("ann")).error,
            KvError::kNone);
  EXPECT_EQ(world_.Apply(LeaseGrantOp{.id = LeaseId(8), .ttl_s = 9}, As("ann")).error,
            KvError::kTooManyLeases);
}

TEST_F(AuthTest, AnyForbiddenKeyOfALeaseIsFoundBetweenThePermittedOnes) {
  Grant(PermissionKind::kWrite, {.begin = "h", .end = {}});
  Grant(PermissionKind::kWrite, {.begin = "y", .end = std::string(1, '\0')});
  const LeaseId lease(1);
  world_.Apply(LeaseGrantOp{.id = lease, .ttl_s = 600}, Root());
  for (const char* key : {"b", "c", "e", "h", "y", "z"})
    world_.Apply(PutOp{.key = key, .lease = lease}, Root());
  for (const std::string& key : std::vector<std::string>{"a", "f", std::string("h\0", 2), "x"}) {
    EXPECT_EQ(world_.Apply(PutOp{.key = "b", .lease = lease}, As("ann")).error, KvError::kNone);
    world_.Apply(PutOp{.key = key, .lease = lease}, Root());
    EXPECT_EQ(world_.Apply(PutOp{.key = "b", .lease = lease}, As("ann")).error,
              KvError::kPermissionDenied)
        << key;
    world_.Apply(PutOp{.key = key}, Root());
  }
}

TEST_F(AuthTest, AdjacentRangesAreMerged) {
  const AuthState& auth = world_.store().auth();
  EXPECT_TRUE(auth.Permits("ann", {.begin = "b", .end = "f"}, AuthState::Access::kWrite));
  EXPECT_FALSE(auth.Permits("ann", {.begin = "b", .end = "g"}, AuthState::Access::kRead));
  EXPECT_FALSE(auth.Permits("ann", {.begin = "a", .end = "c"}, AuthState::Access::kRead));
  EXPECT_TRUE(auth.Permits("ann", {.begin = "x", .end = {}}, AuthState::Access::kRead));
  EXPECT_FALSE(auth.Permits("ann", {.begin = "x", .end = {}}, AuthState::Access::kWrite));
  // Permission for one key must not include the keys after it (GHSA-xg4h-6gfc-h4m8).
  EXPECT_FALSE(
      auth.Permits("ann", {.begin = "x", .end = std::string(1, '\0')}, AuthState::Access::kRead));
  EXPECT_TRUE(auth.Permits("root", PrefixRange(""), AuthState::Access::kWrite));
  EXPECT_FALSE(auth.Permits("nobody", {.begin = "b", .end = {}}, AuthState::Access::kRead));
}

TEST_F(AuthTest, CommandsNeedThePermissionsOfTheirUser) {
  EXPECT_EQ(world_.Apply(PutOp{.key = "c", .value = "1"}, As("ann")).error, KvError::kNone);
  EXPECT_EQ(world_.Apply(PutOp{.key = "x", .value = "1"}, As("ann")).error,
            KvError::kPermissionDenied);
  EXPECT_EQ(world_.Apply(PutOp{.key = "c", .value = "1"}).error, KvError::kUserEmpty);
  TxnOp txn;
  txn.failure.emplace_back(PutOp{.key = "z", .value = "1"});
  EXPECT_EQ(world_.Apply(txn, As("ann")).error, KvError::kPermissionDenied);
  EXPECT_EQ(world_.Apply(AuthOp{.action = AuthAction::kRoleAdd, .role = "q"}, As("ann")).error,
            KvError::kPermissionDenied);
}

TEST_F(AuthTest, RevokingALeaseNeedsPermissionForItsKeys) {
  world_.Apply(LeaseGrantOp{.id = LeaseId(1), .ttl_s = 60}, Root());
  world_.Apply(PutOp{.key = "x", .value = "1", .lease = LeaseId(1)}, Root());
  EXPECT_EQ(world_.Apply(LeaseRevokeOp{.ids = {LeaseId(1)}}, As("ann")).error,
            KvError::kPermissionDenied);
  const LeaseRevokeOp expired{.ids = {LeaseId(1)}, .leader_term = Term(1)};
  EXPECT_EQ(world_.ApplyBytes(EncodeClusterCommand(expired)).error, KvError::kNone)
      << "a leader that revokes an expired lease needs no permission";
}

TEST_F(AuthTest, AttachingToALeaseNeedsPermissionForItsOtherKeys) {
  world_.Apply(LeaseGrantOp{.id = LeaseId(1), .ttl_s = 60}, Root());
  const PutOp mine{.key = "c", .value = "1", .lease = LeaseId(1)};
  TxnOp inner;
  inner.failure.emplace_back(mine);
  TxnOp txn;
  NestedTxn nested;
  nested.txn.push_back(inner);
  txn.success.emplace_back(nested);
  EXPECT_EQ(world_.Apply(mine, As("ann")).error, KvError::kNone) << "the lease has no keys yet";
  EXPECT_EQ(world_.Apply(txn, As("ann")).error, KvError::kNone);
  world_.Apply(PutOp{.key = "x", .value = "1", .lease = LeaseId(1)}, Root());
  EXPECT_EQ(world_.Apply(mine, As("ann")).error, KvError::kPermissionDenied);
  EXPECT_EQ(world_.Apply(txn, As("ann")).error, KvError::kPermissionDenied);
  EXPECT_EQ(world_.Apply(mine, Root()).error, KvError::kNone);
  world_.Apply(DeleteRangeOp{.keys = {.begin = "x", .end = {}}}, Root());
  EXPECT_EQ(world_.Apply(mine, As("ann")).error, KvError::kNone);
}

// The result must not depend on how the log is split into batches.
TEST_F(AuthTest, AttachingChecksKeysAttachedInTheSameBatch) {
  world_.Apply(LeaseGrantOp{.id = LeaseId(1), .ttl_s = 60}, Root());
  const auto put = [](const Origin& origin, const char* key) {
    return EncodeCommand(
        {.origin = origin, .operation = PutOp{.key = key, .value = "1", .lease = LeaseId(1)}});
  };
  const std::string theirs = put(Root(), "x");
  const std::string mine = put(As("ann"), "c");
  const Index applied = world_.store().state().applied;
  const LogEntry entries[] = {{.index = applied + 1, .term = Term(1), .payload = theirs},
                              {.index = applied + 2, .term = Term(1), .payload = mine}};
  std::vector<Outcome> outcomes;
  ASSERT_TRUE(world_.store().Apply(entries, &outcomes).ok());
  EXPECT_EQ(outcomes[0].error, KvError::kNone);
  EXPECT_EQ(outcomes[1].error, KvError::kPermissionDenied);
}

TEST_F(AuthTest, ANewPasswordEndsEarlierLogins) {
  const Origin before = As("ann");
  const PutOp put{.key = "c", .value = "1"};
  Do({.action = AuthAction::kUserAdd, .user = "bob"});
  EXPECT_EQ(world_.Apply(put, before).error, KvError::kNone) << "only its own password matters";
  Do({.action = AuthAction::kUserSetPassword, .user = "ann", .password_hash = "new"});
  EXPECT_EQ(world_.Apply(put, before).error, KvError::kAuthOldRevision);
  EXPECT_EQ(world_.Apply(put, As("ann")).error, KvError::kNone);
  const Origin deleted = As("ann");
  Do({.action = AuthAction::kUserDelete, .user = "ann"});
  EXPECT_EQ(world_.Apply(put, As("ann")).error, KvError::kPermissionDenied);
  Do({.action = AuthAction::kUserAdd, .user = "ann"});
  EXPECT_EQ(world_.Apply(put, deleted).error, KvError::kAuthOldRevision)
      << "another user has the same name";
}

TEST_F(AuthTest, PermissionsAreCheckedWhenACommandIsApplied) {
  const Origin before = As("ann");
  Do({.action = AuthAction::kRoleRevokePermission,
      .role = "r",
      .permission = {.keys = {.begin = "b", .end = "d"}}});
  EXPECT_EQ(world_.Apply(PutOp{.key = "c", .value = "1"}, before).error,
            KvError::kPermissionDenied);
}

TEST_F(AuthTest, TheClustersOwnCommandsNeedNoPermission) {
  const Command alarm = *DecodeCommand(EncodeClusterCommand(AlarmOp{.raise = true}));
  EXPECT_EQ(world_.Apply(alarm.operation, alarm.origin).error, KvError::kNone);
  EXPECT_EQ(world_.Apply(alarm.operation, As("ann")).error, KvError::kPermissionDenied);
  EXPECT_EQ(world_.Apply(CompactOp{.revision = Revision(1)}, As("ann")).error,
            KvError::kPermissionDenied);
  const AuthOp impostor{.action = AuthAction::kUserAdd, .user = std::string(1, '\0')};
  EXPECT_EQ(world_.Apply(impostor, Root()).error, KvError::kUserEmpty);
}

TEST_F(AuthTest, TheAuthRevisionCountsChangesAsEtcdDoes) {
  const auto revision = [this] { return world_.store().auth().revision(); };
  const Revision before = revision();
  Do({.action = AuthAction::kUserGrantRole, .user = "ann", .role = "r"});
  Do({.action = AuthAction::kEnable});
  EXPECT_EQ(revision(), before) << "nothing has changed";
  Do({.action = AuthAction::kDisable});
  EXPECT_EQ(revision(), before.Next());
  Do({.action = AuthAction::kDisable});
  Do({.action = AuthAction::kEnable});
  Do({.action = AuthAction::kAddTokenKey, .token_key = "key"});
  EXPECT_EQ(revision(), before.Next());
  world_.Restart();
  EXPECT_EQ(revision(), before.Next());
  EXPECT_TRUE(world_.store().auth().enabled());
  EXPECT_EQ(world_.store().auth().token_keys().keys, std::vector<std::string>{"key"});
}

TEST_F(AuthTest, OfTwoChangesOfAJoinTokenOnlyTheFirstCounts) {
  const auto change = [this](const SetupOp& op) { return world_.Apply(op, Root()).error; };
  EXPECT_EQ(world_.Apply(SetupOp{.added_join_token = "a"}, As("ann")).error,
            KvError::kPermissionDenied);
  EXPECT_EQ(change({.sealed_ca = "ca"}), KvError::kNone);
  EXPECT_EQ(change({.added_join_token = "a"}), KvError::kNone);
  EXPECT_EQ(change({.removed_join_token = "a", .added_join_token = "b"}), KvError::kNone);
  EXPECT_EQ(change({.removed_join_token = "a", .added_join_token = "c"}),
            KvError::kJoinTokenChanged);
  world_.Restart();
  EXPECT_EQ(world_.store().auth().setup().join_tokens, std::set<std::string>{"b"});
  EXPECT_EQ(world_.store().auth().setup().sealed_ca, "ca");
}

TEST_F(AuthTest, RolesTogetherCoverWhatNoneCoversAlone) {
  Do({.action = AuthAction::kRoleAdd, .role = "s"});
  Do({.action = AuthAction::kUserGrantRole, .user = "ann", .role = "s"});
  Do({.action = AuthAction::kRoleGrantPermission,
      .role = "s",
      .permission = {.kind = PermissionKind::kRead, .keys = {.begin = "f", .end = "x"}}});
  const AuthState& auth = world_.store().auth();
  EXPECT_TRUE(auth.Permits("ann", {.begin = "c", .end = "x"}, AuthState::Access::kRead));
  EXPECT_FALSE(auth.Permits("ann", {.begin = "c", .end = "x"}, AuthState::Access::kWrite));
  EXPECT_FALSE(auth.Permits("ann", {.begin = "c", .end = "y"}, AuthState::Access::kRead));
}

TEST_F(AuthTest, EmptyRangesCannotBeGranted) {
  for (const KeyRange& keys :
       {KeyRange{.begin = "b", .end = "a"}, KeyRange{.begin = "", .end = "z"}}) {
    const AuthOp grant{.action = AuthAction::kRoleGrantPermission,
                       .role = "r",
                       .permission = {.kind = PermissionKind::kRead, .keys = keys}};
    EXPECT_EQ(world_.Apply(grant, Root()).error, KvError::kInvalidAuthManagement);
  }
}

TEST_F(AuthTest, RootUserCannotBeDeletedWhileAuthIsEnabled) {
  const AuthOp remove{.action = AuthAction::kUserDelete, .user = "root"};
  EXPECT_EQ(world_.Apply(remove, Root()).error, KvError::kInvalidAuthManagement);
  Do({.action = AuthAction::kDisable});
  Do(remove);
  EXPECT_EQ(world_.Apply(AuthOp{.action = AuthAction::kEnable}, Root()).error,
            KvError::kRootUserNotExist);
}

TEST_F(AuthTest, DeletingARoleRemovesItFromItsUsers) {
  Do({.action = AuthAction::kRoleDelete, .role = "r"});
  world_.Restart();
  EXPECT_TRUE(world_.store().auth().users().at("ann").roles.empty());
  EXPECT_EQ(world_.Apply(PutOp{.key = "c", .value = "1"}, As("ann")).error,
            KvError::kPermissionDenied);
}

}  // namespace
}  // namespace keel::kv
