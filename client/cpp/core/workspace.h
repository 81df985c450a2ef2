// The steps of one attempt of a transaction (docs/design/transactions.md), without any I/O.
//
// A write joins the list at once. A read joins it as a query with the digest of its answer, which a
// preview has fetched. One thread at a time may use a Workspace.
#pragma once

#include <cstddef>
#include <cstdint>
#include <map>
#include <optional>
#include <vector>

#include "keel/transaction.h"

namespace keel {

// This limit of a query lets the server end the page. It is sent as -1.
inline constexpr uint64_t kLimitOfServer = uint64_t{1} << 63;

class Workspace {
 public:
  // `number` gets the result of the write at the commit.
  void Log(Txn::Step write, Number number);
  // Returns how many inserts precede that of the pending reference; nothing if it is not in the
  // list.
  [[nodiscard]] std::optional<uint32_t> FindInsert(const Reference& reference) const;
  [[nodiscard]] bool has_writes() const { return !writes_.empty(); }

  // Returns the next call that the queries need. Once there is none, Read() has their answers.
  [[nodiscard]] std::optional<Txn> PlanPreview(const std::vector<QueryRequest>& queries);
  // Returns whether the server has ended a page, so that the query needs a further call.
  bool OnPreview(const TxnResult& result);
  [[nodiscard]] internal::ReadResult Read(const std::vector<QueryRequest>& queries);

  [[nodiscard]] Result<Txn> PlanCommit() const;
  void OnCommitted(const TxnResult& result);

  [[nodiscard]] Revision revision() const { return revision_; }

 private:
  struct Write {
    size_t step = 0;
    KeyRange range;  // one key, or a whole table if the server chooses the key
    Number number;
  };
  struct Answer {
    QueryResult result;
    size_t writes = 0;  // the result holds after so many writes
    bool needs_check = true;
  };
  // A query of the preview that is in flight.
  struct Question {
    QueryRequest query;
    size_t step = 0;
  };

  // Returns the number of writes up to the last one that can change the result of the query.
  [[nodiscard]] size_t CountWritesSeenBy(const QueryRequest& query) const;
  // Returns the first page of the query that has no answer after `writes` writes, if there is one.
  [[nodiscard]] std::optional<QueryRequest> FindMissingPage(QueryRequest query,
                                                            size_t writes) const;
  // Returns the answer, and lets the commit check it.
  [[nodiscard]] const QueryResult& Use(QueryRequest page);
  // Returns false unless the write is a put or a delete of the key that the query reads.
  bool AnswerFromWrite(const QueryRequest& query, const Write& write);

  std::shared_ptr<const void> run_ = std::make_shared<bool>();  // see NumberState
  std::vector<Txn::Step> steps_;
  std::vector<Write> writes_;
  std::vector<Number> inserts_;
  Revision revision_;
  std::map<QueryRequest, Answer> answers_;
  std::vector<Question> questions_;
};

}  // namespace keel
