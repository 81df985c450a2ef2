#include "tests/sim/node/bank.h"

#include <cstdlib>
#include <utility>

#include "tests/sim/node/clients.h"

namespace keel::nodesim {

namespace {

constexpr uint64_t kAccounts = 6;
constexpr uint64_t kEach = 100;
constexpr uint64_t kBankPauseUs = 60'000;
constexpr size_t kTellers = 2;

std::string KeyOf(uint64_t account) { return "bank/" + std::to_string(account); }

}  // namespace

void Bank::Start() {
  Open();
  for (size_t i = 0; i < kTellers; ++i) PollLater();
}

// Creates the accounts. The compare makes repeated attempts harmless.
void Bank::Open() {
  if (tracker_->is_closed() || is_open_) return;
  const OpNumber number = tracker_->history().Add(
      {.kind = OpKind::kTransfer, .key = KeyOf(0), .invoked_us = tracker_->now_us()});
  kv::TxnOp txn;
  txn.compares.push_back(WrittenAt(KeyOf(0), Revision()));
  for (uint64_t i = 0; i < kAccounts; ++i) {
    kv::PutOp put;
    put.key = KeyOf(i);
    put.value = ValueOf(number, std::to_string(kEach));
    txn.success.emplace_back(std::move(put));
  }
  Move(number, std::move(txn));
  tracker_->After(1'000'000, [this] { Open(); });
}

void Bank::PollLater() {
  tracker_->After(tracker_->prng().Between(1, kBankPauseUs), [this] { Poll(); });
}

void Bank::Poll() {
  if (tracker_->is_closed()) return;
  node_test::SimMember* member = tracker_->Pick(false);
  if (member == nullptr) return PollLater();
  tracker_->Read(member, [this](const node::ReadOutcome* outcome) {
    PollLater();
    if (outcome == nullptr) return;
    const auto* view = std::get_if<std::shared_ptr<const kv::ReadView>>(outcome);
    if (view != nullptr) OnView(**view);
  });
}

void Bank::OnView(const kv::ReadView& view) {
  const auto found = view.Range({.keys = kv::PrefixRange("bank/")});
  if (!found.ok() || found->error != kv::KvError::kNone || found->kvs.empty()) return;
  is_open_ = true;
  std::vector<Account> accounts;
  uint64_t sum = 0;
  for (const kv::KeyValue& kv : found->kvs) {
    const uint64_t balance = std::strtoull(std::string(TextOfValue(kv.value)).c_str(), nullptr, 10);
    accounts.push_back({kv.key, kv.mod, balance});
    sum += balance;
  }
  if (sum != kAccounts * kEach) {
    tracker_->Report("constant-sum", "at revision " + std::to_string(view.revision().value()) +
                                         " the sum of the accounts is " + std::to_string(sum));
  }
  const Account from = accounts[tracker_->prng().Below(accounts.size())];
  const Account to = accounts[tracker_->prng().Below(accounts.size())];
  if (from.key != to.key && from.balance > 0) Transfer(from, to);
}

void Bank::Transfer(Account from, Account to) {
  node_test::SimMember* member = tracker_->Pick(true);
  if (member == nullptr || tracker_->is_closed()) return;
  const uint64_t amount = tracker_->prng().Between(1, from.balance);
  from.balance -= amount;
  to.balance += amount;
  const OpNumber number = tracker_->history().Add(
      {.kind = OpKind::kTransfer, .key = from.key, .invoked_us = tracker_->now_us()});
  kv::TxnOp txn;
  for (const Account& account : {from, to}) {
    txn.compares.push_back(WrittenAt(account.key, account.mod));
    kv::PutOp put;
    put.key = account.key;
    put.value = ValueOf(number, std::to_string(account.balance));
    txn.success.emplace_back(std::move(put));
  }
  Move(number, std::move(txn));
}

void Bank::Move(OpNumber number, kv::TxnOp txn) {
  node_test::SimMember* member = tracker_->Pick(true);
  if (member == nullptr) return;
  kv::Command command;
  command.operation = std::move(txn);
  tracker_->Propose(member, std::move(command),
                    [this, number](const node::ProposalOutcome* outcome) {
                      Op& op = tracker_->history().At(number);
                      op.outcome = Outcome::kUnknown;
                      if (outcome == nullptr) return;
                      if (std::holds_alternative<node::Dropped>(*outcome))
                        op.outcome = Outcome::kRefused;
                      const auto* applied = std::get_if<node::Applied>(outcome);
                      if (applied == nullptr) return;
                      const kv::TxnResult* result = TxnOf(applied->outcome);
                      if (result == nullptr) {
                        return tracker_->Report(
                            "no-error", "the outcome of a transfer has no transaction result");
                      }
                      op.outcome = Outcome::kOk;
                      op.done = result->succeeded;
                      op.revision = applied->outcome.revision;
                      op.returned_us = tracker_->now_us();
                    });
}

}  // namespace keel::nodesim
