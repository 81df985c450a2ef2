// The functions that run the commands. The table in command_table.cc refers to them.
#pragma once

#include "tools/keelctl/cli/command.h"

namespace keel::ctl {

ExitCode RunPut(Context& context);
ExitCode RunGet(Context& context);
ExitCode RunDelete(Context& context);
ExitCode RunAdd(Context& context);
ExitCode RunTtl(Context& context);
ExitCode RunTxn(Context& context);
ExitCode RunWatch(Context& context);
ExitCode RunHistory(Context& context);
ExitCode RunHistoryKeep(Context& context);
ExitCode RunDiff(Context& context);
ExitCode RunUndo(Context& context);
ExitCode RunCompaction(Context& context);

ExitCode RunTableCreate(Context& context);
ExitCode RunTableList(Context& context);
ExitCode RunTableQuery(Context& context);
ExitCode RunTableInsert(Context& context);
ExitCode RunTableUpdate(Context& context);
ExitCode RunTableVerify(Context& context);
ExitCode RunTableDrop(Context& context);
ExitCode RunQueueCreate(Context& context);
ExitCode RunQueueList(Context& context);
ExitCode RunQueueEnqueue(Context& context);
ExitCode RunQueueDead(Context& context);
ExitCode RunQueueRetry(Context& context);
ExitCode RunQueueDrop(Context& context);

ExitCode RunApply(Context& context);
// Runs `get` with --tree.
ExitCode RunGetTree(Context& context);
ExitCode RunSchemaSet(Context& context);
ExitCode RunSchemaShow(Context& context);
ExitCode RunSchemaList(Context& context);
ExitCode RunSchemaRemove(Context& context);
ExitCode RunRender(Context& context);
ExitCode RunServices(Context& context);
ExitCode RunServicesRegister(Context& context);

ExitCode RunRolloutPropose(Context& context);
ExitCode RunRolloutWithdraw(Context& context);
ExitCode RunRolloutStart(Context& context);
ExitCode RunRolloutStatus(Context& context);
ExitCode RunRolloutWiden(Context& context);
ExitCode RunRolloutPromote(Context& context);
ExitCode RunRolloutAbort(Context& context);
ExitCode RunRolloutRoles(Context& context);
ExitCode RunInstances(Context& context);

ExitCode RunLeaseGrant(Context& context);
ExitCode RunLeaseRevoke(Context& context);
ExitCode RunLeaseTimeToLive(Context& context);
ExitCode RunLeaseList(Context& context);
ExitCode RunLeaseKeepAlive(Context& context);

ExitCode RunMemberAdd(Context& context);
ExitCode RunMemberRemove(Context& context);
ExitCode RunMemberUpdate(Context& context);
ExitCode RunMemberList(Context& context);
ExitCode RunMemberPromote(Context& context);
ExitCode RunMemberReplace(Context& context);

ExitCode RunEndpointHealth(Context& context);
ExitCode RunEndpointStatus(Context& context);
ExitCode RunEndpointHashKv(Context& context);

ExitCode RunSettingsList(Context& context);
ExitCode RunSettingsSet(Context& context);
ExitCode RunSettingsReset(Context& context);
ExitCode RunAlarmList(Context& context);
ExitCode RunAlarmDisarm(Context& context);
ExitCode RunDefrag(Context& context);
ExitCode RunMoveLeader(Context& context);
ExitCode RunClusterUpgrade(Context& context);
ExitCode RunLock(Context& context);
ExitCode RunElect(Context& context);

ExitCode RunSurvivor(Context& context);
ExitCode RunSnapshotSave(Context& context);
ExitCode RunSnapshotStatus(Context& context);
ExitCode RunSnapshotVerify(Context& context);
ExitCode RunSnapshotRestore(Context& context);
ExitCode RunRestore(Context& context);
ExitCode RunArchiveStatus(Context& context);
ExitCode RunArchiveVerify(Context& context);
ExitCode RunArchiveDropFork(Context& context);
ExitCode RunExport(Context& context);
ExitCode RunImport(Context& context);
ExitCode RunMakeMirror(Context& context);
ExitCode RunMigrate(Context& context);
ExitCode RunStandbyFollow(Context& context);
ExitCode RunStandbyPromote(Context& context);
ExitCode RunSwitchoverConfirm(Context& context);
ExitCode RunSwitchoverUndo(Context& context);
ExitCode RunCert(Context& context);
ExitCode RunCheckPerf(Context& context);
ExitCode RunCheckDatascale(Context& context);

ExitCode RunAuthEnable(Context& context);
ExitCode RunAuthDisable(Context& context);
ExitCode RunAuthStatus(Context& context);
ExitCode RunAuthRevokeTokens(Context& context);
ExitCode RunUserAdd(Context& context);
ExitCode RunUserGet(Context& context);
ExitCode RunUserList(Context& context);
ExitCode RunUserDelete(Context& context);
ExitCode RunUserPassword(Context& context);
ExitCode RunUserGrantRole(Context& context);
ExitCode RunUserRevokeRole(Context& context);
ExitCode RunRoleAdd(Context& context);
ExitCode RunRoleGet(Context& context);
ExitCode RunRoleList(Context& context);
ExitCode RunRoleDelete(Context& context);
ExitCode RunRoleGrant(Context& context);
ExitCode RunRoleRevoke(Context& context);

ExitCode RunClusterInit(Context& context);
ExitCode RunClusterJoin(Context& context);
ExitCode RunTokenCreate(Context& context);
ExitCode RunTokenList(Context& context);
ExitCode RunTokenRevoke(Context& context);
ExitCode RunAppAdd(Context& context);

ExitCode RunDemo(Context& context);
ExitCode RunStatus(Context& context);
ExitCode RunDoctor(Context& context);
ExitCode RunConsole(Context& context);
ExitCode RunTree(Context& context);
ExitCode RunStats(Context& context);
ExitCode RunTop(Context& context);
ExitCode RunEdit(Context& context);
ExitCode RunShell(Context& context);
ExitCode RunPlan(Context& context);

ExitCode RunVersion(Context& context);
ExitCode RunCompletion(Context& context);
ExitCode RunMan(Context& context);

}  // namespace keel::ctl
