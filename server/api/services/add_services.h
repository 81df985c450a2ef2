// The functions that add each service to the method table. Each one is defined in a file of its
// own, such as kv_service.cc for AddKv.
//
// All services belong to the client thread.
#pragma once

#include <memory>

#include "net/rpc/method_table.h"
#include "server/api/services/members.h"
#include "server/api/services/service_parts.h"

namespace keel::server_api {

// etcdserverpb.KV and keel.api.KV: ranges, puts, deletes, transactions and compaction. Reads of a
// few single keys run on the client thread. All other reads may be large and run on the pool.
void AddKv(const PartsPtr& parts, net::MethodTable* methods);

// keel.api.Tables: defines, lists and verifies tables, and lets workers wait for tasks.
void AddTables(const PartsPtr& parts, net::MethodTable* methods);

// keel.api.Releases: describes the staged releases of config, and takes their steps.
void AddReleases(const PartsPtr& parts, net::MethodTable* methods);

// etcdserverpb.Watch: streams the changes of keys.
void AddWatch(const PartsPtr& parts, net::MethodTable* methods);

// etcdserverpb.Lease: grants, revokes, renews and lists leases.
void AddLease(const PartsPtr& parts, net::MethodTable* methods);

// etcdserverpb.Auth: logins, users, roles and permissions.
void AddAuth(const PartsPtr& parts, net::MethodTable* methods);

// etcdserverpb.Cluster: lists and changes the members. Any member accepts a change. Only one change
// runs at a time; another one waits for it up to a timeout.
void AddCluster(const PartsPtr& parts, net::MethodTable* methods);
// Calls `done` on the client thread, with OK once the leader has applied the change.
void ChangeMembers(const PartsPtr& parts, const node::MemberChange& change,
                   OnceCallback<Status> done);
// Returns the current members, including changes that were made through other members.
void ReadMembers(const PartsPtr& parts, const Reply& reply, OnceCallback<Members> done);

// keel.api.Setup: join tokens, joins, and the sealed CAs (docs/design/cluster_setup.md).
void AddSetup(const PartsPtr& parts, net::MethodTable* methods);

// etcdserverpb.Maintenance: alarms, status, hashes, snapshots, defragmentation and leader transfer.
void AddMaintenance(const PartsPtr& parts, net::MethodTable* methods);
// Creates the handler of Maintenance.Snapshot.
[[nodiscard]] std::unique_ptr<net::CallHandler> MakeSnapshotStream(const PartsPtr& parts,
                                                                   net::ServerCall call,
                                                                   const Caller& caller);

// v3lockpb.Lock and v3electionpb.Election: locks and elections that the server implements with
// keys, leases and watches, for clients that do not do that themselves.
void AddLock(const PartsPtr& parts, net::MethodTable* methods);
void AddElection(const PartsPtr& parts, net::MethodTable* methods);

// keel.api.Session: opens and closes sessions, which make a command take effect once, however often
// the client sends it (docs/reference/api.md).
void AddSession(const PartsPtr& parts, net::MethodTable* methods);

// The methods of keel.api.Admin that list and change the settings of the cluster.
void AddSettings(const PartsPtr& parts, net::MethodTable* methods);

// The methods of keel.api.Admin that purge deleted data.
void AddPurge(const PartsPtr& parts, net::MethodTable* methods);

// keel.api.History: lists the changes of keys, and finds the revision at a time.
void AddHistory(const PartsPtr& parts, net::MethodTable* methods);

// keel.api.Standby: copies another cluster into this one, and promotes it (kv/store/standby.h).
void AddStandby(const PartsPtr& parts, net::MethodTable* methods);

}  // namespace keel::server_api
