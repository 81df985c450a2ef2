// Fuzzes the commands of the store. A command that decodes must encode to the same bytes, and after
// it is applied the store must still answer, with a revision that has not decreased. Its keys with
// a deadline, and only these, must expire. Its indexes must match their rows.
#include <algorithm>
#include <cstddef>
#include <cstdint>
#include <memory>
#include <string>
#include <string_view>
#include <vector>

#include "base/check.h"
#include "base/table_prefixes.h"
#include "kv/read/table_report.h"
#include "kv/store/store.h"
#include "tests/support/kv/memory_engine.h"

namespace keel::kv {
namespace {

Status ApplyOne(Store* store, const std::string& payload, std::vector<Outcome>* outcomes,
                uint64_t now_ms = 100) {
  const LogEntry entry{.index = store->state().applied.Next(),
                       .term = Term(1),
                       .stamped_ms = now_ms,
                       .monotonic_ms = now_ms,
                       .payload = payload};
  return store->Apply(std::span(&entry, 1), outcomes);
}

// Returns commands that create a few keys, a lease, a session, a table and a queue, so that fuzzed
// commands find some data.
std::vector<std::string> PreparedState() {
  std::vector<std::string> payloads;
  const auto add = [&payloads](Operation operation) {
    payloads.push_back(EncodeCommand({.origin = {}, .operation = std::move(operation)}));
  };
  add(LeaseGrantOp{.id = LeaseId(1), .ttl_s = 10});
  add(SessionOpenOp{.id = SessionId(1)});
  for (const char* key : {"a", "b", "c"}) add(PutOp{.key = key, .value = key, .lease = LeaseId(1)});
  add(PutOp{.key = "n", .value = "41", .ttl_ms = 10});
  add(TableOp{.name = "t", .indexes = {{{"a", "b"}}, {{"u"}, /*is_unique=*/true}}});
  add(TableOp{.name = "q", .is_queue = true});
  add(PutOp{.key = "t/a", .value = R"({"a":1,"b":"b","u":1})", .lease = LeaseId(1)});
  add(PutOp{.key = "t/b", .value = R"({"a":1,"u":2,"o":{"a":1}})"});
  const InsertOp task{.table = "q", .value = "{}", .is_task = true};
  add(TxnOp{.success = {task, task}});
  add(TxnOp{.success = {ClaimOp{.queue = "q"}}});
  add(CompactOp{.revision = Revision(2)});
  return payloads;
}

// Returns the engine's contents after PreparedState as one batch. Applying the commands again for
// each input would take longer than the input itself.
WriteBatch PreparedRecords() {
  MemoryEngine engine;
  auto store = Store::Open({.engine = &engine, .key_cache_bytes_max = 4096});
  KEEL_CHECK(store.ok());
  std::vector<Outcome> outcomes;
  for (const std::string& payload : PreparedState()) {
    KEEL_CHECK(ApplyOne(store->get(), payload, &outcomes).ok());
  }
  WriteBatch records;
  const auto iterator = engine.Iterate({});
  for (iterator->Seek(""); iterator->Valid(); iterator->Next()) {
    records.Put(iterator->key(), iterator->value());
  }
  return records;
}

// The store stops before it changes anything for a command that it cannot decode, so all of them
// can use the same store.
void RunRubbish(const std::string& input) {
  static MemoryEngine& engine = *new MemoryEngine();
  static Store& store =
      *Store::Open({.engine = &engine, .key_cache_bytes_max = 4096}).value().release();
  const StoreState before = store.state();
  std::vector<Outcome> outcomes;
  KEEL_CHECK(ApplyOne(&store, input, &outcomes).code() == Code::kFailedPrecondition);
  KEEL_CHECK(store.state() == before);
}

void VerifyTables(const ReadView& view) {
  const Result<std::vector<Table>> tables = ReadTables(view);
  KEEL_CHECK(tables.ok());
  for (const Table& table : *tables) {
    TableVerifier verifier(view, table);
    while (!verifier.done()) KEEL_CHECK(verifier.Step().ok());
    KEEL_CHECK(verifier.findings().problems.empty()) << verifier.findings().problems.front();
  }
}

// Index entries leave together with their rows.
uint64_t CountOwnKeys(const Store& store) {
  return store.state().live_keys -
         store.view()->Range({.keys = PrefixRange(kTablesPrefix)}).value().count;
}

void Run(std::string_view input) {
  const auto command = DecodeCommand(input);
  if (!command.has_value()) return RunRubbish(std::string(input));
  KEEL_CHECK(EncodeCommand(*command) == input)
      << "the command encodes to different bytes than those that were decoded";
  static const WriteBatch kRecords = PreparedRecords();
  MemoryEngine engine;
  KEEL_CHECK(engine.Write(kRecords, Index()).ok());
  auto opened = Store::Open({.engine = &engine, .key_cache_bytes_max = 4096});
  KEEL_CHECK(opened.ok());
  Store& store = **opened;
  std::vector<Outcome> outcomes;
  const Revision before = store.state().revision;
  KEEL_CHECK(ApplyOne(&store, std::string(input), &outcomes).ok());
  KEEL_CHECK(store.state().revision >= before);
  const Outcome& outcome = outcomes.back();
  KEEL_CHECK(DecodeOutcome(EncodeOutcome(outcome)) == outcome);
  const auto all = store.view()->Range({.keys = PrefixRange("")});
  KEEL_CHECK(all.ok() && all->count == store.state().live_keys);
  VerifyTables(*store.view());
  const uint64_t own_keys = CountOwnKeys(store);
  constexpr uint64_t kEndOfTimeMs = INT64_MAX;
  const auto has_deadline = [](const KeyValue& kv) { return kv.expires_at_ms != 0; };
  const auto expiring = static_cast<uint64_t>(std::ranges::count_if(all->kvs, has_deadline));
  KEEL_CHECK(expiring == store.state().expiring_keys);
  if (!store.view()->next_expiry_ms().has_value()) return;
  for (uint64_t i = 0; i < expiring && store.state().expiring_keys > 0; ++i) {
    const std::string expire = EncodeClusterCommand(ExpireKeysOp());
    KEEL_CHECK(ApplyOne(&store, expire, &outcomes, kEndOfTimeMs).ok());
  }
  KEEL_CHECK(CountOwnKeys(store) == own_keys - expiring);
  VerifyTables(*store.view());
}

}  // namespace
}  // namespace keel::kv

extern "C" int LLVMFuzzerTestOneInput(const uint8_t* data, size_t size) {
  keel::kv::Run({reinterpret_cast<const char*>(data), size});
  return 0;
}
