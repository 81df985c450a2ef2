// Switches on each known bug (mutant) of kv/, one at a time, and checks that a test finds it.
//
// A hunt is a small test that passes without the bug and fails with it: the model test, simulated
// crashes of LevelDB, or a test of a single rule. Each hunt first runs without a mutant, so that a
// failure with the mutant must come from the bug. Prints one line per mutant and fails if one is
// not found.
#include <cstdio>
#include <functional>
#include <string>
#include <vector>

#include "base/mutant.h"
#include "kv/index/layout.h"
#include "kv/index/revision_index.h"
#include "kv/lease/lease_clock.h"
#include "kv/snapshot/snapshot_installer.h"
#include "kv/snapshot/snapshot_reader.h"
#include "kv/snapshot/store_directory.h"
#include "tests/support/kv/model_world.h"
#include "tests/support/kv/store_world.h"
#include "tests/support/kv/table_model.h"

namespace keel::kv {
namespace {

using mutants::Mutant;

// A hunt returns what is wrong, or "" if it finds nothing.
using Hunt = std::function<std::string()>;

std::string ModelHunt(EngineKind engine) {
  for (uint64_t seed = 1; seed <= 12; ++seed) {
    ModelWorld world({.engine = engine, .seed = seed});
    if (std::string failure = world.Run(1'500); !failure.empty()) return failure;
  }
  return {};
}

// Returns what is wrong with the files after a crash, or "". `durable` is the last write that had
// to survive.
std::string CheckImage(const simfs::Image& image, LevelOptions options, uint64_t durable) {
  simfs::SimulatedFileSystem after(image);
  options.files = &after;
  auto engine = LevelEngine::Open(options);
  if (!engine.ok()) return engine.status().ToString();
  std::string value;
  const auto found = (*engine)->Get("last", &value);
  if (!found.ok()) return found.status().ToString();
  const uint64_t last = *found ? std::stoull(value) : 0;
  if (last < durable) return "a durable write is missing";
  for (uint64_t i = 1; i <= last; ++i) {
    const auto there = (*engine)->Get("key" + std::to_string(i), &value);
    if (!there.ok()) return there.status().ToString();
    if (!*there) return "a write before the last one is missing";
  }
  return {};
}

// Writes numbered keys into LevelDB and simulates crashes during the disk operations. With
// `from_start` it simulates a crash right after the database is created.
std::string EngineHunt(bool from_start, bool has_large_batches = false) {
  simfs::SimulatedFileSystem disk;
  const LevelOptions options{.files = &disk,
                             .directory = "/kv",
                             .deterministic = true,
                             .write_buffer_bytes = size_t{64} << 10,
                             .sync_every_bytes = size_t{40} << 10};
  std::string failure;
  uint64_t durable = 0;
  uint64_t changes = 0;
  const auto crash = [&] {
    if (!failure.empty()) return;
    for (const auto& loss : disk.Losses({.seeds = 1, .cuts_max = 2})) {
      failure = CheckImage(disk.ImageAfter(loss), options, durable);
      if (!failure.empty()) return;
    }
  };
  if (from_start) {
    auto engine = LevelEngine::Open(options);
    if (!engine.ok()) return engine.status().ToString();
    WriteBatch batch;
    batch.Put("last", "1");
    batch.Put("key1", "v");
    if (!(*engine)->Write(batch, Index(1)).ok() || !(*engine)->Sync().ok())
      return "the write failed";
    durable = 1;
    crash();
    return failure;
  }
  auto engine = LevelEngine::Open(options);
  if (!engine.ok()) return engine.status().ToString();
  disk.SetHook([&](const simfs::Operation& operation) {
    if (simfs::ChangesDisk(operation.kind) && ++changes % 7 == 0) crash();
    return simfs::Fault();
  });
  for (uint64_t number = 1; number <= 300 && failure.empty(); ++number) {
    WriteBatch batch;
    batch.Put("last", std::to_string(number));
    batch.Put("key" + std::to_string(number), std::string(700, 'v'));
    for (int i = 0; has_large_batches && number % 70 == 0 && i < 20; ++i) batch.Delete("none");
    if (const Status written = (*engine)->Write(batch, Index(number)); !written.ok()) {
      return written.ToString();
    }
    durable = (*engine)->durable().value();
  }
  disk.SetHook(nullptr);
  return failure;
}

// The data of a batch and its applied index must become durable together.
std::string AppliedHunt() {
  for (uint64_t cut = 1; cut < 40; ++cut) {
    EngineWorld world(EngineKind::kLevel);
    auto store = Store::Open({.engine = &world.engine()});
    if (!store.ok()) return store.status().ToString();
    for (uint64_t i = 1; i <= 10; ++i) {
      const std::string payload =
          EncodeCommand({{}, PutOp{.key = "k", .value = std::to_string(i)}});
      const LogEntry entry{.index = Index(i), .term = Term(1), .payload = payload};
      std::vector<Outcome> outcomes;
      if (!(*store)->Apply(std::span(&entry, 1), &outcomes).ok()) return "apply failed";
    }
    store->reset();
    const auto losses = world.disk().Losses({.seeds = 1, .cuts_max = 64});
    if (cut >= losses.size()) return {};
    if (const Status up = world.CrashAndReopen(losses[cut]); !up.ok()) return up.ToString();
    auto again = Store::Open({.engine = &world.engine()});
    if (!again.ok()) return again.status().ToString();
    // The disk must not contain changes after the revision in the stored state.
    const auto view = (*again)->view();
    const auto iterator = view->Iterate(/*fill_cache=*/false);
    ChangeIterator changes(iterator.get(), Revision(1));
    while (changes.Next()) {
      const Revision at = changes->revision();
      if (!view->EventOf(at, changes->change()).ok()) return "a change cannot be read";
      if (at > (*again)->state().revision) return "the disk has data after the applied index";
    }
    if (!changes.status().ok()) return "the revisions cannot be read";
  }
  return {};
}

std::string StaleRevokeHunt() {
  StoreWorld world;
  world.Apply(LeaseGrantOp{.id = LeaseId(1), .ttl_s = 60});
  world.Put("a", "1", LeaseId(1));
  world.term = Term(2);
  world.Apply(LeaseRevokeOp{.ids = {LeaseId(1)}, .leader_term = Term(1)});
  return world.Get("a") == "1" ? "" : "a live lease was revoked";
}

LeaseClock ClockOf(const LeaseClock::Leases* leases) {
  return LeaseClock({.term = Term(1)}, [leases]() -> const auto& { return *leases; });
}

std::string LeaseClockHunt() {
  LeaseClock::Leases leases{{LeaseId(1), {.ttl_s = 60, .remaining_s = 50}}};
  LeaseClock clock = ClockOf(&leases);
  if (clock.Renew(LeaseId(1), 11'000) == LeaseClock::Renewal::kRenewed) {
    return "a lease was renewed while the log had an old checkpoint";
  }
  leases[LeaseId(1)].remaining_s = 0;
  clock.OnChange(LeaseId(1), &leases[LeaseId(1)], 11'000);
  (void)clock.TakeExpired(100'000);
  return clock.Renew(LeaseId(1), 100'001) == LeaseClock::Renewal::kRenewed
             ? "a lease was renewed while its revoke was pending"
             : "";
}

std::string RetryHunt() {
  StoreWorld world;
  world.Apply(SessionOpenOp{.id = SessionId(1)});
  const Origin origin{.session = SessionId(1), .sequence = 1};
  const Outcome first = world.Apply(PutOp{.key = "a", .value = "1"}, origin);
  world.Put("a", "2");
  const Outcome again = world.Apply(PutOp{.key = "a", .value = "1"}, origin);
  if (world.Get("a") != "2") return "a retry was executed again";
  return EncodeOutcome(first) == EncodeOutcome(again) ? "" : "a retry got a different reply";
}

std::string CloneHunt() {
  StoreWorld world;
  world.Apply(SessionOpenOp{.id = SessionId(1)});
  Origin origin{.session = SessionId(1), .sequence = 1};
  world.Apply(PutOp{.key = "a"}, origin);
  ++origin.nonce;
  const KvError error = world.Apply(PutOp{.key = "b"}, origin).error;
  return error == KvError::kSessionShared ? "" : "a call got the reply of another one";
}

std::string FullSessionHunt() {
  StoreWorld world(SessionLimits{.answers_max = 1});
  world.Apply(SessionOpenOp{.id = SessionId(1)});
  Origin origin{.session = SessionId(1), .sequence = 2, .lowest_unacknowledged = 1};
  world.Apply(PutOp{.key = "a"}, origin);
  origin.sequence = 1;
  const KvError error = world.Apply(PutOp{.key = "b"}, origin).error;
  return error == KvError::kNone ? "" : "the oldest write was refused";
}

std::string RepeatedAddHunt() {
  StoreWorld world;
  world.Apply(SessionOpenOp{.id = SessionId(1)});
  const TxnOp txn{.success = {AddOp{.key = "sold", .delta = 1}}};
  for (int i = 0; i < 2; ++i) world.Apply(txn, {.session = SessionId(1), .sequence = 1});
  return world.Get("sold") == "1" ? "" : "a retry has added again";
}

std::string EarlyEndHunt() {
  const LeaseClock::Leases leases{{LeaseId(1), {.ttl_s = 60}}};
  LeaseClock clock = ClockOf(&leases);
  (void)clock.Renew(LeaseId(1), 30'000);
  return clock.TakeExpired(89'999).ids.empty() ? "" : "a lease was revoked before it expired";
}

std::vector<std::string> ChunksOf(Store& store) {
  SnapshotReader reader(store.view(), {});
  std::vector<std::string> chunks;
  for (auto chunk = reader.Next(); chunk.ok() && !chunk->empty(); chunk = reader.Next()) {
    chunks.push_back(*chunk);
  }
  return chunks;
}

std::string InstallHunt() {
  StoreWorld world;
  for (int i = 0; i < 50; ++i) world.Put("k" + std::to_string(i), "v");
  simfs::SimulatedFileSystem disk;
  if (!disk.CreateDirectory("/data").ok() || !disk.SyncDirectory("/").ok())
    return "the disk setup failed";
  auto directory = StoreDirectory::Open(&disk, "/data");
  LevelOptions options{.files = &disk, .directory = directory->incoming(), .deterministic = true};
  auto engine = LevelEngine::Open(options);
  if (!engine.ok()) return engine.status().ToString();
  SnapshotInstaller installer(
      {.engine = std::move(*engine), .activate = [&directory] { return directory->Activate(); }});
  for (const std::string& chunk : ChunksOf(world.store())) {
    if (!installer.Add(chunk).ok()) return "a chunk was refused";
  }
  auto installed = installer.Finish();
  if (!installed.ok()) return installed.status().ToString();
  for (const auto& loss : disk.Losses({.seeds = 1, .cuts_max = 4})) {
    simfs::SimulatedFileSystem after(disk.ImageAfter(loss));
    auto found = StoreDirectory::Open(&after, "/data");
    if (!found.ok()) return found.status().ToString();
    LevelOptions reopen{.files = &after, .directory = found->active(), .deterministic = true};
    auto opened = LevelEngine::Open(reopen);
    if (!opened.ok()) return opened.status().ToString();
    auto store = Store::Open({.engine = opened->get()});
    if (!store.ok()) return store.status().ToString();
    if ((*store)->state() != world.store().state()) return "an installed snapshot is missing";
  }
  return {};
}

std::string OlderSnapshotHunt() {
  StoreWorld world;
  world.Put("a", "1");
  SnapshotInstaller installer({.engine = std::make_unique<MemoryEngine>(), .applied = Index(5)});
  return installer.Add(ChunksOf(world.store()).front()).ok() ? "an older snapshot was accepted"
                                                             : "";
}

std::string RestoreHunt() {
  StoreWorld world;
  world.Put("a", "1");
  const Revision before = world.store().state().revision;
  if (!MakeRestored(&world.engine(), {}).ok()) return "the restore failed";
  world.Restart();
  // The old cluster may have continued after the backup, so the new revisions must be much higher.
  return world.store().state().revision <= before + 1'000
             ? "the restored store will use old revisions again"
             : "";
}

void EnableAuth(StoreWorld* world) {
  for (const AuthOp& op :
       {AuthOp{.action = AuthAction::kUserAdd, .user = "root"},
        AuthOp{.action = AuthAction::kUserGrantRole, .user = "root", .role = "root"},
        AuthOp{.action = AuthAction::kUserAdd, .user = "ann", .password_hash = "old"},
        AuthOp{.action = AuthAction::kRoleAdd, .role = "r"},
        AuthOp{.action = AuthAction::kRoleGrantPermission,
               .role = "r",
               .permission = {.kind = PermissionKind::kReadWrite, .keys = {.begin = "a"}}},
        AuthOp{.action = AuthAction::kUserGrantRole, .user = "ann", .role = "r"},
        AuthOp{.action = AuthAction::kEnable}}) {
    (void)world->Apply(op);
  }
}

std::string NestedPermissionHunt() {
  StoreWorld world;
  EnableAuth(&world);
  const Origin ann{.user = "ann", .auth_revision = world.store().auth().revision()};
  TxnOp inner;
  inner.success.emplace_back(PutOp{.key = "secret", .value = "1"});
  NestedTxn nested;
  nested.txn.push_back(inner);
  TxnOp outer;
  outer.success.emplace_back(nested);
  return world.Apply(outer, ann).error == KvError::kPermissionDenied
             ? ""
             : "a nested transaction wrote a key without permission";
}

std::string OldCredentialsHunt() {
  StoreWorld world;
  EnableAuth(&world);
  const Origin ann{.user = "ann", .auth_revision = world.store().auth().revision()};
  const Origin root{.user = "root", .auth_revision = ann.auth_revision};
  (void)world.Apply(
      AuthOp{.action = AuthAction::kUserSetPassword, .user = "ann", .password_hash = "new"}, root);
  return world.Apply(PutOp{.key = "a", .value = "1"}, ann).error == KvError::kAuthOldRevision
             ? ""
             : "a login outlived the change of its password";
}

// Writes a pointer to one value, and simulates crashes before and after a sync.
std::string PointerHunt(bool is_in_log) {
  simfs::SimulatedFileSystem disk;
  const std::string value(1'000, 'v');
  const auto segment = disk.OpenAppendable("/segment", OpenMode::kCreateNew).value();
  if (!segment->Append(value).ok() || !segment->Sync().ok()) return "the log failed";
  LevelOptions options{.files = &disk, .directory = "/kv", .deterministic = true};
  const auto engine = LevelEngine::Open(options).value();
  ValueWriter writer(engine.get());
  const ValuePointer pointer = writer.Add(value, {.path = is_in_log ? "/segment" : ""}).value();
  WriteBatch batch;
  batch.Put("record", "has the pointer");
  for (const bool syncs : {false, true}) {
    const Status written = syncs ? engine->Sync() : writer.Write(batch, Index(1));
    if (!written.ok()) return written.ToString();
    for (const auto& loss : disk.Losses({.seeds = 32})) {
      simfs::SimulatedFileSystem after(disk.ImageAfter(loss));
      options.files = &after;
      const auto opened = LevelEngine::Open(options).value();
      std::string record;
      if (!opened->Get("record", &record).value()) continue;
      const Status read = ValueReader(opened.get()).Read("record", pointer).status();
      if (!read.ok()) return read.ToString();
    }
  }
  return {};
}

struct HuntTarget {
  Mutant mutant;
  const char* name;
  Hunt hunt;
};

std::vector<HuntTarget> AllHuntTargets() {
  const Hunt model = [] { return ModelHunt(EngineKind::kMemory); };
  const Hunt level = [] { return ModelHunt(EngineKind::kLevel); };
  const Hunt engine = [] { return EngineHunt(false); };
  const Hunt waiting = [] { return EngineHunt(false, /*has_large_batches=*/true); };
  const Hunt tables = [] { return CompareTablesWithModel(1, 3'000); };
  return {
      {Mutant::kOldEntryStays, "kOldEntryStays", tables},
      {Mutant::kEntryOutlivesRow, "kEntryOutlivesRow", tables},
      {Mutant::kNewIndexMissesWrites, "kNewIndexMissesWrites", tables},
      {Mutant::kUniqueIgnoresOwnRows, "kUniqueIgnoresOwnRows", tables},
      {Mutant::kDigestIgnoresChanges, "kDigestIgnoresChanges", tables},
      {Mutant::kLostClaimFinishes, "kLostClaimFinishes", tables},
      {Mutant::kRotatesUnsynced46, "kRotatesUnsynced46", engine},
      {Mutant::kCurrentUnsynced46, "kCurrentUnsynced46", [] { return EngineHunt(true); }},
      {Mutant::kTornTailKept46, "kTornTailKept46", engine},
      {Mutant::kAppliedApart40, "kAppliedApart40", AppliedHunt},
      {Mutant::kRetryTwice47, "kRetryTwice47", RetryHunt},
      {Mutant::kRepliesToClone, "kRepliesToClone", CloneHunt},
      {Mutant::kRefusesOldestWrite, "kRefusesOldestWrite", FullSessionHunt},
      {Mutant::kWatchGap48, "kWatchGap48", model},
      {Mutant::kWatchTwice48, "kWatchTwice48", model},
      {Mutant::kWatchHalfRevision48, "kWatchHalfRevision48", model},
      {Mutant::kDeadRangeHidesNewKey, "kDeadRangeHidesNewKey", model},
      {Mutant::kDeadRangeHidesOldKey, "kDeadRangeHidesOldKey", model},
      {Mutant::kKeepsHalfADelete, "kKeepsHalfADelete", level},
      {Mutant::kStaleRevoke34, "kStaleRevoke34", StaleRevokeHunt},
      {Mutant::kLateClearing57, "kLateClearing57", LeaseClockHunt},
      {Mutant::kRenewsWhileRevoking57, "kRenewsWhileRevoking57", LeaseClockHunt},
      {Mutant::kSnapshotUnsynced39, "kSnapshotUnsynced39", InstallHunt},
      {Mutant::kOlderSnapshot37, "kOlderSnapshot37", OlderSnapshotHunt},
      {Mutant::kRestoreRevision51, "kRestoreRevision51", RestoreHunt},
      {Mutant::kNestedUnchecked63, "kNestedUnchecked63", NestedPermissionHunt},
      {Mutant::kOldCredentials63, "kOldCredentials63", OldCredentialsHunt},
      {Mutant::kBatchOvertakes, "kBatchOvertakes", waiting},
      {Mutant::kSyncSkipsWaiting, "kSyncSkipsWaiting", waiting},
      {Mutant::kPointerBeforeValue, "kPointerBeforeValue", [] { return PointerHunt(false); }},
      {Mutant::kLinkUnsynced, "kLinkUnsynced", [] { return PointerHunt(true); }},
      {Mutant::kCollectsOpenFile, "kCollectsOpenFile", level},
      {Mutant::kDeletesBeforeSync, "kDeletesBeforeSync", level},
      {Mutant::kDeletesFileInUse, "kDeletesFileInUse", level},
      {Mutant::kMoveUndoesCompaction, "kMoveUndoesCompaction", level},
      {Mutant::kCountMissesChange, "kCountMissesChange", model},
      {Mutant::kCachesOldVersion, "kCachesOldVersion", model},
      {Mutant::kAddRepeated132, "kAddRepeated132", RepeatedAddHunt},
      {Mutant::kKeyExpiresEarly133, "kKeyExpiresEarly133", model},
      {Mutant::kLeaseEndsEarly, "kLeaseEndsEarly", EarlyEndHunt},
  };
}

#define KEEL_KV_COUNT(name, text) +1
constexpr size_t kMutantCount = 0 KEEL_KV_MUTANT_LIST(KEEL_KV_COUNT);
#undef KEEL_KV_COUNT

int Main() {
  const std::vector<HuntTarget> hunt_targets = AllHuntTargets();
  KEEL_CHECK(hunt_targets.size() == kMutantCount) << "every mutant needs a hunt in AllHuntTargets";
  size_t survivors = 0;
  for (const HuntTarget& hunt_target : hunt_targets) {
    mutants::active = Mutant::kNone;
    const std::string without = hunt_target.hunt();
    KEEL_CHECK(without.empty()) << hunt_target.name << " fails without the bug: " << without;
    mutants::active = hunt_target.mutant;
    const std::string verdict = hunt_target.hunt();
    survivors += verdict.empty() ? 1 : 0;
    std::printf("%-28s %s\n", hunt_target.name,
                verdict.empty() ? "SURVIVED" : ("killed: " + verdict).substr(0, 150).c_str());
  }
  std::printf("kv mutants: %zu hunted, %zu survived\n", hunt_targets.size(), survivors);
  return survivors == 0 ? 0 : 1;
}

}  // namespace
}  // namespace keel::kv

int main() { return keel::kv::Main(); }
