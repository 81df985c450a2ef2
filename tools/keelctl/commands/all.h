// The functions that run the commands. The table in command_table.cc refers to them.
#pragma once

#include "tools/keelctl/cli/command.h"

namespace keel::ctl {

ExitCode RunPut(CommandContext& context);
ExitCode RunGet(CommandContext& context);
ExitCode RunDelete(CommandContext& context);
ExitCode RunAdd(CommandContext& context);
ExitCode RunTtl(CommandContext& context);
ExitCode RunTxn(CommandContext& context);
ExitCode RunWatch(CommandContext& context);
ExitCode RunHistory(CommandContext& context);
ExitCode RunHistoryKeep(CommandContext& context);
ExitCode RunDiff(CommandContext& context);
ExitCode RunUndo(CommandContext& context);
ExitCode RunCompaction(CommandContext& context);

ExitCode RunTableCreate(CommandContext& context);
ExitCode RunTableList(CommandContext& context);
ExitCode RunTableQuery(CommandContext& context);
ExitCode RunTableInsert(CommandContext& context);
ExitCode RunTableUpdate(CommandContext& context);
ExitCode RunTableVerify(CommandContext& context);
ExitCode RunTableDrop(CommandContext& context);
ExitCode RunQueueCreate(CommandContext& context);
ExitCode RunQueueList(CommandContext& context);
ExitCode RunQueueEnqueue(CommandContext& context);
ExitCode RunQueueDead(CommandContext& context);
ExitCode RunQueueRetry(CommandContext& context);
ExitCode RunQueueDrop(CommandContext& context);

ExitCode RunApply(CommandContext& context);
// Runs `get` with --tree.
ExitCode RunGetTree(CommandContext& context);
ExitCode RunRender(CommandContext& context);
ExitCode RunServices(CommandContext& context);
ExitCode RunServicesRegister(CommandContext& context);

ExitCode RunRolloutStart(CommandContext& context);
ExitCode RunRolloutStatus(CommandContext& context);
ExitCode RunRolloutWiden(CommandContext& context);
ExitCode RunRolloutPromote(CommandContext& context);
ExitCode RunRolloutAbort(CommandContext& context);
ExitCode RunInstances(CommandContext& context);

ExitCode RunLeaseGrant(CommandContext& context);
ExitCode RunLeaseRevoke(CommandContext& context);
ExitCode RunLeaseTimeToLive(CommandContext& context);
ExitCode RunLeaseList(CommandContext& context);
ExitCode RunLeaseKeepAlive(CommandContext& context);

ExitCode RunMemberAdd(CommandContext& context);
ExitCode RunMemberRemove(CommandContext& context);
ExitCode RunMemberUpdate(CommandContext& context);
ExitCode RunMemberList(CommandContext& context);
ExitCode RunMemberPromote(CommandContext& context);
ExitCode RunMemberReplace(CommandContext& context);

ExitCode RunEndpointHealth(CommandContext& context);
ExitCode RunEndpointStatus(CommandContext& context);
ExitCode RunEndpointHashKv(CommandContext& context);

ExitCode RunSettingsList(CommandContext& context);
ExitCode RunSettingsSet(CommandContext& context);
ExitCode RunSettingsReset(CommandContext& context);
ExitCode RunAlarmList(CommandContext& context);
ExitCode RunAlarmDisarm(CommandContext& context);
ExitCode RunDefrag(CommandContext& context);
ExitCode RunMoveLeader(CommandContext& context);
ExitCode RunClusterUpgrade(CommandContext& context);
ExitCode RunLock(CommandContext& context);
ExitCode RunElect(CommandContext& context);

ExitCode RunSurvivor(CommandContext& context);
ExitCode RunSnapshotSave(CommandContext& context);
ExitCode RunSnapshotStatus(CommandContext& context);
ExitCode RunSnapshotVerify(CommandContext& context);
ExitCode RunSnapshotRestore(CommandContext& context);
ExitCode RunRestore(CommandContext& context);
ExitCode RunArchiveStatus(CommandContext& context);
ExitCode RunArchiveVerify(CommandContext& context);
ExitCode RunArchiveDropFork(CommandContext& context);
ExitCode RunExport(CommandContext& context);
ExitCode RunImport(CommandContext& context);
ExitCode RunMigrate(CommandContext& context);
ExitCode RunStandbyFollow(CommandContext& context);
ExitCode RunStandbyPromote(CommandContext& context);
ExitCode RunSwitchoverConfirm(CommandContext& context);
ExitCode RunSwitchoverUndo(CommandContext& context);
ExitCode RunCert(CommandContext& context);

ExitCode RunAuthEnable(CommandContext& context);
ExitCode RunAuthDisable(CommandContext& context);
ExitCode RunAuthStatus(CommandContext& context);
ExitCode RunAuthRevokeTokens(CommandContext& context);
ExitCode RunUserAdd(CommandContext& context);
ExitCode RunUserGet(CommandContext& context);
ExitCode RunUserList(CommandContext& context);
ExitCode RunUserDelete(CommandContext& context);
ExitCode RunUserPassword(CommandContext& context);
ExitCode RunUserGrantRole(CommandContext& context);
ExitCode RunUserRevokeRole(CommandContext& context);
ExitCode RunRoleAdd(CommandContext& context);
ExitCode RunRoleGet(CommandContext& context);
ExitCode RunRoleList(CommandContext& context);
ExitCode RunRoleDelete(CommandContext& context);
ExitCode RunRoleGrant(CommandContext& context);
ExitCode RunRoleRevoke(CommandContext& context);

ExitCode RunClusterInit(CommandContext& context);
ExitCode RunClusterJoin(CommandContext& context);
ExitCode RunTokenCreate(CommandContext& context);
ExitCode RunTokenList(CommandContext& context);
ExitCode RunTokenRevoke(CommandContext& context);
ExitCode RunAppAdd(CommandContext& context);

ExitCode RunDemo(CommandContext& context);
ExitCode RunStatus(CommandContext& context);
ExitCode RunDoctor(CommandContext& context);
ExitCode RunConsole(CommandContext& context);
ExitCode RunTree(CommandContext& context);
ExitCode RunTop(CommandContext& context);
ExitCode RunPlan(CommandContext& context);

ExitCode RunVersion(CommandContext& context);
ExitCode RunCompletion(CommandContext& context);
ExitCode RunMan(CommandContext& context);

}  // namespace keel::ctl
