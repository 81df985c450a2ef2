// The methods that keelctl calls, by their paths.
#pragma once

#include <string_view>

namespace keel::ctl::method {

inline constexpr std::string_view kRange = "/etcdserverpb.KV/Range";
inline constexpr std::string_view kPut = "/etcdserverpb.KV/Put";
inline constexpr std::string_view kDelete = "/etcdserverpb.KV/DeleteRange";
inline constexpr std::string_view kTxn = "/etcdserverpb.KV/Txn";
inline constexpr std::string_view kKeelTxn = "/keel.api.KV/Txn";
inline constexpr std::string_view kCompact = "/etcdserverpb.KV/Compact";
inline constexpr std::string_view kWatch = "/etcdserverpb.Watch/Watch";

inline constexpr std::string_view kCreateTable = "/keel.api.Tables/Create";
inline constexpr std::string_view kDropTable = "/keel.api.Tables/Drop";
inline constexpr std::string_view kListTables = "/keel.api.Tables/List";
inline constexpr std::string_view kVerifyTable = "/keel.api.Tables/Verify";

inline constexpr std::string_view kDescribeRelease = "/keel.api.Releases/Describe";
inline constexpr std::string_view kTakeReleaseStep = "/keel.api.Releases/TakeStep";

inline constexpr std::string_view kLeaseGrant = "/etcdserverpb.Lease/LeaseGrant";
inline constexpr std::string_view kLeaseRevoke = "/etcdserverpb.Lease/LeaseRevoke";
inline constexpr std::string_view kLeaseKeepAlive = "/etcdserverpb.Lease/LeaseKeepAlive";
inline constexpr std::string_view kLeaseTimeToLive = "/etcdserverpb.Lease/LeaseTimeToLive";
inline constexpr std::string_view kLeaseLeases = "/etcdserverpb.Lease/LeaseLeases";

inline constexpr std::string_view kMemberAdd = "/etcdserverpb.Cluster/MemberAdd";
inline constexpr std::string_view kMemberRemove = "/etcdserverpb.Cluster/MemberRemove";
inline constexpr std::string_view kMemberUpdate = "/etcdserverpb.Cluster/MemberUpdate";
inline constexpr std::string_view kMemberList = "/etcdserverpb.Cluster/MemberList";
inline constexpr std::string_view kMemberPromote = "/etcdserverpb.Cluster/MemberPromote";

inline constexpr std::string_view kStatus = "/etcdserverpb.Maintenance/Status";
inline constexpr std::string_view kAlarm = "/etcdserverpb.Maintenance/Alarm";
inline constexpr std::string_view kDefragment = "/etcdserverpb.Maintenance/Defragment";
inline constexpr std::string_view kHashKv = "/etcdserverpb.Maintenance/HashKV";
inline constexpr std::string_view kSnapshot = "/etcdserverpb.Maintenance/Snapshot";
inline constexpr std::string_view kMoveLeader = "/etcdserverpb.Maintenance/MoveLeader";

inline constexpr std::string_view kKeepHistory = "/keel.api.History/Keep";
inline constexpr std::string_view kListKept = "/keel.api.History/ListKept";
inline constexpr std::string_view kListSettings = "/keel.api.Admin/ListSettings";
inline constexpr std::string_view kSetSetting = "/keel.api.Admin/SetSetting";
inline constexpr std::string_view kResetSetting = "/keel.api.Admin/ResetSetting";
inline constexpr std::string_view kUpgrade = "/keel.api.Admin/Upgrade";
inline constexpr std::string_view kClusterToken = "/keel.api.Admin/GetClusterToken";
inline constexpr std::string_view kRevokeTokens = "/keel.api.Admin/RevokeTokens";
inline constexpr std::string_view kPurgeHistory = "/keel.api.Admin/PurgeHistory";
inline constexpr std::string_view kPurgeMember = "/keel.api.Admin/PurgeMember";
inline constexpr std::string_view kMetrics = "/keel.api.Metrics/Get";

inline constexpr std::string_view kStandbyStatus = "/keel.api.Standby/Status";
inline constexpr std::string_view kStandbyCopy = "/keel.api.Standby/Copy";
inline constexpr std::string_view kStandbyPromote = "/keel.api.Standby/Promote";
inline constexpr std::string_view kFence = "/keel.api.Standby/Fence";
inline constexpr std::string_view kReleaseLeases = "/keel.api.Standby/ReleaseLeases";

inline constexpr std::string_view kLock = "/v3lockpb.Lock/Lock";
inline constexpr std::string_view kUnlock = "/v3lockpb.Lock/Unlock";
inline constexpr std::string_view kCampaign = "/v3electionpb.Election/Campaign";
inline constexpr std::string_view kObserve = "/v3electionpb.Election/Observe";
inline constexpr std::string_view kResign = "/v3electionpb.Election/Resign";

inline constexpr std::string_view kListArchive = "/keel.api.Console/ListArchive";
inline constexpr std::string_view kGetCa = "/keel.api.Setup/GetCa";
inline constexpr std::string_view kJoin = "/keel.api.Setup/Join";
inline constexpr std::string_view kCertify = "/keel.api.Setup/Certify";
inline constexpr std::string_view kCreateToken = "/keel.api.Setup/CreateToken";
inline constexpr std::string_view kListTokens = "/keel.api.Setup/ListTokens";
inline constexpr std::string_view kRevokeToken = "/keel.api.Setup/RevokeToken";
inline constexpr std::string_view kSaveCa = "/keel.api.Setup/SaveCa";

inline constexpr std::string_view kAuthenticate = "/etcdserverpb.Auth/Authenticate";
inline constexpr std::string_view kAuthEnable = "/etcdserverpb.Auth/AuthEnable";
inline constexpr std::string_view kAuthDisable = "/etcdserverpb.Auth/AuthDisable";
inline constexpr std::string_view kAuthStatus = "/etcdserverpb.Auth/AuthStatus";
inline constexpr std::string_view kUserAdd = "/etcdserverpb.Auth/UserAdd";
inline constexpr std::string_view kUserGet = "/etcdserverpb.Auth/UserGet";
inline constexpr std::string_view kUserList = "/etcdserverpb.Auth/UserList";
inline constexpr std::string_view kUserDelete = "/etcdserverpb.Auth/UserDelete";
inline constexpr std::string_view kUserPassword = "/etcdserverpb.Auth/UserChangePassword";
inline constexpr std::string_view kUserGrantRole = "/etcdserverpb.Auth/UserGrantRole";
inline constexpr std::string_view kUserRevokeRole = "/etcdserverpb.Auth/UserRevokeRole";
inline constexpr std::string_view kRoleAdd = "/etcdserverpb.Auth/RoleAdd";
inline constexpr std::string_view kRoleGet = "/etcdserverpb.Auth/RoleGet";
inline constexpr std::string_view kRoleList = "/etcdserverpb.Auth/RoleList";
inline constexpr std::string_view kRoleDelete = "/etcdserverpb.Auth/RoleDelete";
inline constexpr std::string_view kRoleGrant = "/etcdserverpb.Auth/RoleGrantPermission";
inline constexpr std::string_view kRoleRevoke = "/etcdserverpb.Auth/RoleRevokePermission";

}  // namespace keel::ctl::method
