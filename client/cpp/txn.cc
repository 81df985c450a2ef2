#include "keel/txn.h"

namespace keel {

namespace {

template <class Wanted>
const Wanted& AnswerOrEmpty(const TxnResult& result, size_t step) {
  static const Wanted kEmpty{};
  const Wanted* const found =
      step < result.answers.size() ? std::get_if<Wanted>(&result.answers[step]) : nullptr;
  return found != nullptr ? *found : kEmpty;
}

}  // namespace

Txn::Txn() = default;
Txn::Txn(Mode mode) : mode_(mode) {}
Txn::Txn(const Txn& other) = default;
Txn::Txn(Txn&& other) noexcept = default;
Txn& Txn::operator=(const Txn& other) = default;
Txn& Txn::operator=(Txn&& other) noexcept = default;
Txn::~Txn() = default;

Compared<uint64_t> VersionOf(KeyRange range) {
  return {.range = std::move(range), .subject = Compare::Subject::kVersion};
}
Compared<Revision> CreateRevisionOf(KeyRange range) {
  return {.range = std::move(range), .subject = Compare::Subject::kCreateRevision};
}
Compared<Revision> ModRevisionOf(KeyRange range) {
  return {.range = std::move(range), .subject = Compare::Subject::kModRevision};
}
Compared<std::string> ValueOf(KeyRange range) {
  return {.range = std::move(range), .subject = Compare::Subject::kValue};
}
Compared<LeaseId> LeaseOf(KeyRange range) {
  return {.range = std::move(range), .subject = Compare::Subject::kLease};
}

Compared<uint64_t> VersionOf(std::string key) { return VersionOf(KeyRange::One(std::move(key))); }
Compared<Revision> CreateRevisionOf(std::string key) {
  return CreateRevisionOf(KeyRange::One(std::move(key)));
}
Compared<Revision> ModRevisionOf(std::string key) {
  return ModRevisionOf(KeyRange::One(std::move(key)));
}
Compared<std::string> ValueOf(std::string key) { return ValueOf(KeyRange::One(std::move(key))); }
Compared<LeaseId> LeaseOf(std::string key) { return LeaseOf(KeyRange::One(std::move(key))); }

Compared<int64_t> NumberOf(std::string key) {
  return {.range = KeyRange::One(std::move(key)), .subject = Compare::Subject::kNumber};
}
Compared<uint64_t> CountOf(KeyRange range) {
  return {.range = std::move(range), .subject = Compare::Subject::kCount};
}

Compare Exists(std::string key) { return VersionOf(std::move(key)) > 0; }
Compare Missing(std::string key) { return VersionOf(std::move(key)) == 0; }

const GetResult& TxnResult::Get(size_t step) const& {
  return AnswerOrEmpty<GetResult>(*this, step);
}
const PutResult& TxnResult::Put(size_t step) const& {
  return AnswerOrEmpty<PutResult>(*this, step);
}
const DeleteResult& TxnResult::Delete(size_t step) const& {
  return AnswerOrEmpty<DeleteResult>(*this, step);
}
const AddResult& TxnResult::Add(size_t step) const& {
  return AnswerOrEmpty<AddResult>(*this, step);
}
const InsertResult& TxnResult::Insert(size_t step) const& {
  return AnswerOrEmpty<InsertResult>(*this, step);
}
const UpdateResult& TxnResult::Update(size_t step) const& {
  return AnswerOrEmpty<UpdateResult>(*this, step);
}
const QueryResult& TxnResult::Query(size_t step) const& {
  return AnswerOrEmpty<QueryResult>(*this, step);
}

}  // namespace keel
