#include "tests/support/kv/table_model.h"

#include <algorithm>
#include <map>
#include <optional>
#include <set>
#include <tuple>
#include <utility>
#include <vector>

#include "base/prng.h"
#include "kv/read/read_txn.h"
#include "kv/read/table_report.h"
#include "tests/support/kv/store_world.h"

namespace keel::kv {

namespace {

// `mail` is unique, (user, total) has an index, and `total` sometimes has one of its own.
struct ModelRow {
  std::optional<int64_t> user;
  std::optional<int64_t> total;
  std::optional<int64_t> mail;
  bool has_lease = false;
  uint64_t expires_at_ms = 0;

  [[nodiscard]] std::string Json() const {
    std::string text = R"({"other":[1.50,{"a":null}])";
    if (user) text += R"(,"user":"u)" + std::to_string(*user) + "\"";
    if (mail) text += R"(,"mail":)" + std::to_string(*mail);
    return text + (total ? R"(,"total":)" + std::to_string(*total) : "") + "}";
  }
};
using ModelRows = std::map<std::string, ModelRow>;

struct ModelTask {
  uint64_t due_ms = 0;  // 0: it is dead
  uint64_t attempts = 0;
  Revision claim;
};

class TableModelRun {
 public:
  explicit TableModelRun(uint64_t seed) : prng_(seed) {
    world_.sizes = {.block_keys_min = 4, .step_changes_max = 16};
    world_.Restart();
    Send(TableOp{.name = "t", .indexes = {{{"user", "total"}}, {{"mail"}, true}}});
    Send(TableOp{.name = "q", .is_queue = true, .attempts_max = 3, .backoff_ms = 100});
    Send(LeaseGrantOp{.id = kModelLease, .ttl_s = 9});
    // An index on so many rows takes several steps.
    for (int i = 0; i < 600; ++i) {
      const std::string key = "t/x" + std::to_string(i);
      Send(PutOp{.key = key, .value = (rows_[key] = {.total = i % 7}).Json()});
    }
  }

  std::string Run(int commands) {
    for (int i = 0; i < commands && problem_.empty(); ++i) {
      world_.now_ms += prng_.Below(40);
      const uint64_t kind = prng_.Below(20);
      kind < 10 ? WriteRows() : kind < 16 ? UseQueue() : Maintain();
      CheckQuery();
      if (prng_.OneIn(25)) Verify();
    }
    if (problem_.empty()) Replay();
    return problem_;
  }

 private:
  static constexpr LeaseId kModelLease{7};

  void Expect(bool holds, const std::string& what) {
    if (!holds && problem_.empty()) problem_ = what + " at entry " + std::to_string(log_.size());
  }
  Outcome Send(Operation operation) {
    std::string payload = EncodeCommand({.operation = std::move(operation)});
    Outcome outcome = world_.ApplyBytes(payload);
    world_.store().CheckInvariants();
    log_.emplace_back(std::move(payload), world_.now_ms, outcome);
    return outcome;
  }
  std::optional<int64_t> Maybe(uint64_t count) {
    if (prng_.OneIn(4)) return std::nullopt;
    return static_cast<int64_t>(prng_.Below(count)) - 2;
  }
  std::string AnyKey() {
    return "t/" + (prng_.OneIn(2) ? IdOfNumber(1 + prng_.Below(last_number_ + 1))
                                  : "x" + std::to_string(prng_.Below(30)));
  }

  // Returns the operation, and applies it to `rows` unless it sets `error`.
  RequestOp ChangeRow(const std::string& key, ModelRows* rows, KvError* error) {
    ModelRow row{.user = Maybe(4), .total = Maybe(7), .mail = Maybe(40)};
    const uint64_t kind = prng_.Below(6);
    if (kind == 0) {
      rows->erase(key);
      return DeleteRangeOp{.keys = {.begin = key}};
    }
    if (kind <= 2) {
      const bool exists = rows->contains(key);
      if (!exists && *error == KvError::kNone) *error = KvError::kRowNotFound;
      if (exists) (*rows)[key].total = (*rows)[key].total.value_or(0) + 1;
      return UpdateOp{.table = "t", .id = key.substr(2), .add = {{"total", 1}}};
    }
    row.has_lease = prng_.OneIn(5);
    const uint64_t ttl_ms = !row.has_lease && prng_.OneIn(5) ? 500 : 0;
    row.expires_at_ms = ttl_ms == 0 ? 0 : world_.now_ms + ttl_ms;
    (*rows)[key] = row;
    return PutOp{.key = key,
                 .value = row.Json(),
                 .lease = row.has_lease ? kModelLease : LeaseId(),
                 .ttl_ms = ttl_ms};
  }

  void WriteRows() {
    ModelRows rows = rows_;
    TxnOp txn;
    KvError error = KvError::kNone;
    uint64_t number = last_number_;
    // A put of the next number would move the counter, which has a test of its own.
    std::set<std::string> keys{"t/" + IdOfNumber(number + 1)};
    for (uint64_t i = prng_.Between(1, 4); i > 0; --i) {
      if (prng_.OneIn(3)) {
        const ModelRow row{.user = Maybe(4), .total = Maybe(7), .mail = Maybe(40)};
        rows["t/" + IdOfNumber(++number)] = row;
        txn.success.emplace_back(InsertOp{.table = "t", .value = row.Json()});
      } else if (const std::string key = AnyKey(); keys.insert(key).second) {
        txn.success.push_back(ChangeRow(key, &rows, &error));
      }
    }
    std::set<int64_t> mails;
    for (const auto& [key, row] : rows) {
      if (row.mail && !mails.insert(*row.mail).second && error == KvError::kNone)
        error = KvError::kNotUnique;
    }
    const PutOp* put = txn.success.size() == 1 ? std::get_if<PutOp>(txn.success.data()) : nullptr;
    const KvError got = (put != nullptr ? Send(*put) : Send(txn)).error;
    Expect(got == error, "a write has the error " + std::string(KvErrorText(got)));
    if (error != KvError::kNone) return;
    rows_ = std::move(rows);
    last_number_ = number;
  }

  void Maintain() {
    const IndexShape total{{"total"}};
    switch (prng_.Below(8)) {
      case 0:
        Send(LeaseRevokeOp{.ids = {kModelLease}});
        Send(LeaseGrantOp{.id = kModelLease, .ttl_s = 9});
        std::erase_if(rows_, [](const auto& row) { return row.second.has_lease; });
        break;
      case 1:
        Send(ExpireKeysOp());
        std::erase_if(rows_, [this](const auto& row) {
          return row.second.expires_at_ms != 0 && row.second.expires_at_ms <= world_.now_ms;
        });
        break;
      case 2:
        Send(DeleteRangeOp{.keys = {"t/0", "t/x15"}});
        rows_.erase(rows_.lower_bound("t/0"), rows_.lower_bound("t/x15"));
        break;
      case 3:
        Send(TableOp{.action = prng_.OneIn(4) ? TableAction::kDrop : TableAction::kCreate,
                     .name = "t",
                     .indexes = {total},
                     .revives = true});
        break;
      case 4:
        world_.Restart();
        break;
      default:
        Send(TableOp{.action = TableAction::kStep});
    }
  }

  // ---- the queue ----

  void Claim() {
    const uint64_t now_ms = world_.now_ms;
    const Outcome outcome = Send(TxnOp{.success = {ClaimOp{"q", 300}}});
    const auto& got = std::get<ClaimResult>(std::get<TxnResult>(outcome.answer).results.at(0));
    std::set<std::pair<uint64_t, uint64_t>> due;
    for (const auto& [number, task] : tasks_) {
      if (task.due_ms != 0 && task.due_ms <= now_ms) due.emplace(task.due_ms, number);
    }
    for (const auto& [due_ms, number] : due) {
      ModelTask& task = tasks_[number];
      if (task.attempts == 3) {
        task = {.attempts = 3};
        continue;
      }
      task = {now_ms + 300, task.attempts + 1, outcome.revision};
      claims_.emplace_back(number, task.claim);
      return Expect(got.number == number && got.attempts == task.attempts &&
                        got.claim == task.claim && got.body == std::to_string(number),
                    "a claim has got the task " + std::to_string(got.number));
    }
    Expect(got.number == 0, "a claim has got a task that is not due");
  }

  void Settle() {
    const auto [number, claim] = claims_[claims_.size() - 1 - prng_.Below(claims_.size()) % 8];
    const auto action = static_cast<SettleAction>(prng_.Below(3));
    const KvError got = Send(TxnOp{.success = {SettleOp{"q", number, claim, action, 300}}}).error;
    const auto task = tasks_.find(number);
    const bool holds =
        task != tasks_.end() && task->second.claim == claim && task->second.due_ms > world_.now_ms;
    Expect(got == (holds ? KvError::kNone : KvError::kClaimLost), "a settle has a wrong result");
    if (!holds) return;
    const uint64_t attempts = task->second.attempts;
    if (action == SettleAction::kExtend) task->second.due_ms = world_.now_ms + 300;
    if (action == SettleAction::kFail)
      task->second = {attempts == 3 ? 0 : world_.now_ms + 100 * attempts, attempts, {}};
    if (action == SettleAction::kFinish) tasks_.erase(task);
  }

  void UseQueue() {
    const uint64_t kind = prng_.Below(8);
    if (kind > 4 && !claims_.empty()) return Settle();
    if (kind > 0) return Claim();
    const uint64_t delay_ms = prng_.OneIn(2) ? 0 : prng_.Below(500);
    tasks_[++last_task_] = {.due_ms = world_.now_ms + delay_ms};
    Send(TxnOp{.success = {InsertOp{.table = "q",
                                    .value = std::to_string(last_task_),
                                    .is_task = true,
                                    .after_ms = delay_ms}}});
  }

  // ---- checks ----

  void CheckQuery() {
    const int64_t user = static_cast<int64_t>(prng_.Below(4)) - 2;
    const std::optional<int64_t> least = Maybe(7);
    QueryOp query{.table = "t",
                  .equal = R"({"user":"u)" + std::to_string(user) + "\"}",
                  .order_by = "total",
                  .reverse = prng_.OneIn(2),
                  .limit = prng_.Below(4)};
    if (least) query.bounds.push_back({.value = std::to_string(*least), .is_included = true});
    std::set<std::pair<std::optional<int64_t>, std::string>> sorted;
    for (const auto& [key, row] : rows_) {
      if (row.user == user && row.total >= least) sorted.emplace(row.total, key);
    }
    std::vector<std::pair<std::string, std::string>> wanted;
    for (const auto& [total, key] : sorted) wanted.emplace_back(key, rows_[key].Json());
    if (query.reverse) std::ranges::reverse(wanted);
    std::vector<std::pair<std::string, std::string>> got;
    do {
      const TxnOp txn{.success = {query}};
      const Outcome outcome = prng_.OneIn(8) ? Send(txn) : *ReadTxn(*world_.store().view(), txn, 0);
      const auto& page = std::get<QueryResult>(std::get<TxnResult>(outcome.answer).results.at(0));
      for (const KeyValue& row : page.rows) got.emplace_back(row.key, row.value);
      CheckDigest(query, page);
      query.cursor = page.cursor;
    } while (!query.cursor.empty());
    Expect(got == wanted, "a query has a wrong result");
  }

  // The digest of an earlier page must hold exactly while that page is the same.
  void CheckDigest(const QueryOp& query, const QueryResult& page) {
    if (!guarded_.has_value() || prng_.OneIn(20)) guarded_ = {query, page};
    const auto& [earlier, result] = *guarded_;
    QueryOp check = earlier;
    check.is_check = true;
    check.digest = result.digest;
    const Outcome checked = Send(TxnOp{.success = {check}, .mode = TxnMode::kSteps});
    const auto now =
        std::get<TxnResult>(ReadTxn(*world_.store().view(), {.success = {earlier}}, 0)->answer);
    const auto& same = std::get<QueryResult>(now.results.at(0));
    Expect(std::get<TxnResult>(checked.answer).succeeded ==
               (same.rows == result.rows && same.cursor == result.cursor),
           "the digest of a query is wrong");
  }

  void Verify() {
    const auto view = world_.store().view();
    const std::vector<Table> tables = ReadTables(*view).value();
    for (const Table& table : tables) {
      TableVerifier verifier(*view, table);
      while (!verifier.done()) KEEL_CHECK(verifier.Step().ok());
      for (const std::string& problem : verifier.findings().problems) Expect(false, problem);
      Expect(verifier.findings().rows == (table.is_queue ? tasks_.size() : rows_.size()),
             "the table " + table.name + " has a wrong number of rows");
    }
  }

  void Replay() {
    MemoryEngine engine;
    const auto store = Store::Open({.engine = &engine}).value();
    std::vector<LogEntry> batch;
    std::vector<Outcome> outcomes;
    for (const auto& [payload, time_ms, outcome] : log_) {
      batch.push_back({.index = Index(outcomes.size() + batch.size() + 1),
                       .term = world_.term,
                       .stamped_ms = time_ms,
                       .monotonic_ms = time_ms,
                       .payload = payload});
      if (prng_.OneIn(30)) KEEL_CHECK(store->Apply(std::exchange(batch, {}), &outcomes).ok());
    }
    KEEL_CHECK(store->Apply(batch, &outcomes).ok());
    for (size_t i = 0; i < log_.size(); ++i) {
      Expect(DecodeOutcome(EncodeOutcome(outcomes[i])) ==
                 DecodeOutcome(EncodeOutcome(std::get<Outcome>(log_[i]))),
             "the outcome of entry " + std::to_string(i + 1) + " depends on the batches");
    }
    Expect(store->state().chain_hash == world_.store().state().chain_hash, "the states differ");
  }

  Prng prng_;
  StoreWorld world_;
  std::vector<std::tuple<std::string, uint64_t, Outcome>> log_;
  ModelRows rows_;
  uint64_t last_number_ = 0;
  std::map<uint64_t, ModelTask> tasks_;
  uint64_t last_task_ = 0;
  std::vector<std::pair<uint64_t, Revision>> claims_;
  std::optional<std::pair<QueryOp, QueryResult>> guarded_;
  std::string problem_;
};

}  // namespace

std::string CompareTablesWithModel(uint64_t seed, int commands) {
  return TableModelRun(seed).Run(commands);
}

}  // namespace keel::kv
