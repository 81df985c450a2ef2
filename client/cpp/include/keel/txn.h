// A transaction: if all conditions hold, it runs one list of operations, otherwise another list.
//
// All operations of the list take effect at one revision.
//
//   Txn().If(ModRevisionOf("stock") == stock.mod_revision)
//        .Then(PutRequest("stock", "41"), PutRequest("order/7", "a teapot"))
//        .Else(GetRequest(KeyRange::One("stock")));
//
// Counters need no condition (docs/reference/counters.md):
//
//   Txn().Then(AddRequest("stock", -1, {.min = 0}), PutRequest("cart/ann", "a teapot"));
//
// A Txn is a plain value; nothing runs until Kv::Commit(). A Txn can be an operation of another
// Txn.
#pragma once

#include <concepts>
#include <cstddef>
#include <cstdint>
#include <string>
#include <utility>
#include <variant>
#include <vector>

#include "keel/async.h"
#include "keel/requests.h"
#include "keel/table_requests.h"
#include "keel/types.h"

namespace keel {

struct Compare {
  enum class Subject : uint8_t {
    kVersion,
    kCreateRevision,
    kModRevision,
    kValue,
    kLease,
    kNumber,
    kCount
  };
  enum class Relation : uint8_t { kEqual, kGreater, kLess, kNotEqual };

  Compare(KeyRange keys, Subject what, Relation how)
      : range(std::move(keys)), subject(what), relation(how) {}

  // If this is a range, the comparison must hold for every key in it, except for kCount. A key that
  // does not exist counts as 0; for kValue no comparison holds for it.
  KeyRange range;
  Subject subject;
  Relation relation;
  uint64_t number = 0;  // for all subjects but kValue; for kNumber, the bits of an int64_t
  std::string value;    // for kValue
};

// The left side of a comparison: VersionOf("k") == 3, ValueOf("k") != "x".
template <class Value>
struct Compared {
  KeyRange range;
  Compare::Subject subject;

  [[nodiscard]] Compare Against(Compare::Relation relation, const Value& value) const {
    Compare compare(range, subject, relation);
    if constexpr (std::same_as<Value, std::string>) {
      compare.value = value;
    } else if constexpr (std::integral<Value>) {
      compare.number = static_cast<uint64_t>(value);
    } else {
      compare.number = value.value();
    }
    return compare;
  }
  [[nodiscard]] friend Compare operator==(const Compared& what, const Value& value) {
    return what.Against(Compare::Relation::kEqual, value);
  }
  [[nodiscard]] friend Compare operator!=(const Compared& what, const Value& value) {
    return what.Against(Compare::Relation::kNotEqual, value);
  }
  [[nodiscard]] friend Compare operator>(const Compared& what, const Value& value) {
    return what.Against(Compare::Relation::kGreater, value);
  }
  [[nodiscard]] friend Compare operator<(const Compared& what, const Value& value) {
    return what.Against(Compare::Relation::kLess, value);
  }
};

// A literal 0 would become a null pointer to text. Use NumberOf(), or write "0".
bool operator==(const Compared<std::string>&, std::nullptr_t) = delete;
bool operator<=>(const Compared<std::string>&, std::nullptr_t) = delete;

[[nodiscard]] Compared<uint64_t> VersionOf(KeyRange range);
[[nodiscard]] Compared<Revision> CreateRevisionOf(KeyRange range);
[[nodiscard]] Compared<Revision> ModRevisionOf(KeyRange range);
[[nodiscard]] Compared<std::string> ValueOf(KeyRange range);
[[nodiscard]] Compared<LeaseId> LeaseOf(KeyRange range);
[[nodiscard]] Compared<uint64_t> VersionOf(std::string key);
[[nodiscard]] Compared<Revision> CreateRevisionOf(std::string key);
[[nodiscard]] Compared<Revision> ModRevisionOf(std::string key);
[[nodiscard]] Compared<std::string> ValueOf(std::string key);
[[nodiscard]] Compared<LeaseId> LeaseOf(std::string key);
// The value as a decimal number. A value that is no number fails the transaction.
[[nodiscard]] Compared<int64_t> NumberOf(std::string key);
// The number of keys in the range.
[[nodiscard]] Compared<uint64_t> CountOf(KeyRange range);
[[nodiscard]] Compare Exists(std::string key);
[[nodiscard]] Compare Missing(std::string key);

class Txn {
 public:
  using Step = std::variant<GetRequest, PutRequest, DeleteRequest, AddRequest, Txn, InsertRequest,
                            UpdateRequest, QueryRequest, EnqueueRequest, SettleRequest>;
  // keel/transaction.h uses the last two, which api/keel/kv.proto describes.
  enum class Mode : uint8_t { kBranches, kSteps, kPreview };

  // These are not inline, because the variant makes them slow to compile.
  Txn();
  explicit Txn(Mode mode);
  Txn(const Txn& other);
  Txn(Txn&& other) noexcept;
  Txn& operator=(const Txn& other);
  Txn& operator=(Txn&& other) noexcept;
  ~Txn();

  template <class... Compares>
  Txn& If(Compares... compares) & {
    (compares_.push_back(std::move(compares)), ...);
    return *this;
  }
  template <class... Steps>
  Txn& Then(Steps&&... steps) & {
    (Append(&then_, std::forward<Steps>(steps)), ...);
    return *this;
  }
  template <class... Steps>
  Txn& Else(Steps&&... steps) & {
    (Append(&else_, std::forward<Steps>(steps)), ...);
    return *this;
  }
  template <class... Compares>
  Txn&& If(Compares... compares) && {
    return std::move(If(std::move(compares)...));
  }
  template <class... Steps>
  Txn&& Then(Steps&&... steps) && {
    return std::move(Then(std::forward<Steps>(steps)...));
  }
  template <class... Steps>
  Txn&& Else(Steps&&... steps) && {
    return std::move(Else(std::forward<Steps>(steps)...));
  }

  [[nodiscard]] Mode mode() const { return mode_; }
  [[nodiscard]] const std::vector<Compare>& compares() const { return compares_; }
  [[nodiscard]] const std::vector<Step>& then_steps() const { return then_; }
  [[nodiscard]] const std::vector<Step>& else_steps() const { return else_; }

 private:
  template <class Given>
  static void Append(std::vector<Step>* list, Given&& step) {
    if constexpr (std::is_aggregate_v<Given>) internal::CheckTemporary<Given>();
    list->emplace_back(std::forward<Given>(step));
  }

  Mode mode_ = Mode::kBranches;
  std::vector<Compare> compares_;
  std::vector<Step> then_;
  std::vector<Step> else_;
};

struct TxnResult {
  using Answer = std::variant<GetResult, PutResult, DeleteResult, AddResult, TxnResult,
                              InsertResult, UpdateResult, QueryResult, SettleResult>;

  Header header;
  // True if the Then list ran, false if the Else list ran.
  bool succeeded = false;
  // One result for each step of the list, in order.
  std::vector<Answer> answers;

  // The result of one step. It is empty if the list that ran has no such step at that position.
  [[nodiscard]] const GetResult& Get(size_t step) const&;
  [[nodiscard]] const PutResult& Put(size_t step) const&;
  [[nodiscard]] const DeleteResult& Delete(size_t step) const&;
  [[nodiscard]] const AddResult& Add(size_t step) const&;
  [[nodiscard]] const InsertResult& Insert(size_t step) const&;
  [[nodiscard]] const UpdateResult& Update(size_t step) const&;
  [[nodiscard]] const QueryResult& Query(size_t step) const&;
  // A temporary returns copies, so that `for (auto& each : Commit().value().Get(0).kvs)` is safe.
  [[nodiscard]] GetResult Get(size_t step) const&& { return Get(step); }
  [[nodiscard]] PutResult Put(size_t step) const&& { return Put(step); }
  [[nodiscard]] DeleteResult Delete(size_t step) const&& { return Delete(step); }
  [[nodiscard]] AddResult Add(size_t step) const&& { return Add(step); }
  [[nodiscard]] InsertResult Insert(size_t step) const&& { return Insert(step); }
  [[nodiscard]] UpdateResult Update(size_t step) const&& { return Update(step); }
  [[nodiscard]] QueryResult Query(size_t step) const&& { return Query(step); }
};

}  // namespace keel
