// Sends many transactions at once, to load data. Each is executed once, whichever member fails.
//
// If the reply to a transaction is lost, the writer sends it again to another endpoint. Keel's
// sessions keep it from being executed twice; etcd has none, so the transactions must have the
// same effect when they are executed twice. A transaction that is larger than the server accepts
// is split. Transactions are executed in any order. After the first failure the writer sends
// nothing more. One thread.
#pragma once

#include <cstdint>
#include <memory>

#include "api/keel/kv.pb.h"
#include "base/result.h"
#include "tools/keelctl/calls/calls.h"

namespace keel::ctl {

class BulkWriter {
 public:
  explicit BulkWriter(const CallsOptions& options);
  // Cancels the writes that still run. Some of them may take effect.
  ~BulkWriter();
  BulkWriter(const BulkWriter&) = delete;
  BulkWriter& operator=(const BulkWriter&) = delete;

  // Sends a transaction, and waits first if too many are in flight. Returns CANCELLED if the user
  // has interrupted the command.
  Status Send(const api::TxnRequest& request);
  // Waits for all transactions. Returns OK if all of them succeeded.
  Status Flush();
  // Returns how many transactions, counted from the first, have been executed without a gap.
  [[nodiscard]] uint64_t done() const;

 private:
  struct State;

  // Sends the transaction with this number, or a part of it.
  void Start(uint64_t number, std::shared_ptr<const api::TxnRequest> request, bool once);
  void OnAnswer(uint64_t number, const api::TxnRequest& request, Status status);
  // Waits until fewer than `count` transactions are in flight, or one has failed.
  Status AwaitFewerThan(size_t count);

  const std::unique_ptr<State> state_;
  // The client is destroyed first, because its callbacks use the state.
  std::unique_ptr<keel::Client> client_;
};

}  // namespace keel::ctl
