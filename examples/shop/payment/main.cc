// The payment service: pays each order once, refunds it, and keeps the ledger.
//
// A request only changes the invoice and queues a task. A worker then asks the bank, and repeats
// the same transfer until it has an answer. One transaction records that answer in the invoice and
// the ledger, and queues the mail and the report to the order service.
//
//   payment/invoices/ORDER  a table of Invoice
//   payment/ledger/NUMBER   a table of the amounts that each transfer adds to the accounts; their
//                           sum is zero
#include "examples/shop/bank/transfer.h"
#include "examples/shop/common/service.h"
#include "examples/shop/payment/invoice.h"

namespace shop {
namespace {

const Table<Json> kLedger("payment/ledger");
constexpr int64_t kBankFeePercent = 2;

bool IsUnpaid(const Invoice& invoice) {
  return invoice.status == "open" || invoice.status == "refused";
}

Async<Invoice> GetInvoice(Transaction& txn, std::string order) {
  co_return Require(co_await kInvoices.Get(txn, order, use_awaitable), "order");
}

void SetStatus(const RequestContext& context, Transaction& txn, Invoice* invoice,
               std::string status) {
  invoice->status = std::move(status);
  ++invoice->sequence;
  kInvoices.Update(txn, invoice->order,
                   keel::Set(&Invoice::status, invoice->status)
                       .Set(&Invoice::sequence, invoice->sequence)
                       .Set(&Invoice::transfer, invoice->transfer));
  Push(context, txn, kOrderQueue,
       {{"id", invoice->order},
        {"user", invoice->user},
        {"status", invoice->status},
        {"sequence", invoice->sequence}});
}

void BeginTransfer(const RequestContext& context, Transaction& txn, Invoice* invoice,
                   const Transfer& transfer) {
  invoice->transfer = transfer.id;
  SetStatus(context, txn, invoice, transfer.cents > 0 ? "paying" : "refunding");
  Push(context, txn, kPaymentQueue, {{"transfer", transfer}});
}

Async<Json> Pay(const Request& request, Transaction& txn) {
  Invoice invoice = co_await GetInvoice(txn, request.id);
  if (invoice.user != request.user.sub) throw Error(404, "not_found", "there is no such order");
  if (invoice.status == "cancelled") {
    throw Error(409, "cancelled", "the order was not paid in time: order again");
  }
  const Transfer transfer{.id = invoice.order + "/pay/" + request.IdempotencyKey(),
                          .order = invoice.order,
                          .cents = invoice.cents,
                          .card = request.Text("card", 32)};
  if (IsUnpaid(invoice) && invoice.transfer != transfer.id)
    BeginTransfer(request.context, txn, &invoice, transfer);
  co_return invoice;
}

Async<Json> Refund(const Request& request, Transaction& txn) {
  Invoice invoice = co_await GetInvoice(txn, request.id);
  if (invoice.status == "paid") {
    const Transfer transfer{.id = invoice.order + "/refund",
                            .order = invoice.order,
                            .cents = -invoice.cents,
                            .card = "good"};
    BeginTransfer(request.context, txn, &invoice, transfer);
  } else if (invoice.status != "refunding" && invoice.status != "refunded") {
    throw Error(409, "not_paid", "the order is " + invoice.status + ", so it cannot be refunded");
  }
  co_return invoice;
}

// Double entry: the bank keeps its fee and pays out the rest. A refund reverses all three amounts.
void Book(Transaction& txn, const Transfer& transfer) {
  const int64_t fee = transfer.cents * kBankFeePercent / 100;
  const Json accounts = {{"bank", transfer.cents - fee}, {"fees", fee}, {"sales", -transfer.cents}};
  kLedger.Insert(txn, {{"order", transfer.order}, {"accounts", accounts}});
}

bool IsWaitingFor(const Invoice& invoice, const Transfer& transfer) {
  const int64_t cents = invoice.status == "paying" ? invoice.cents : -invoice.cents;
  return (invoice.status == "paying" || invoice.status == "refunding") &&
         invoice.transfer == transfer.id && cents == transfer.cents;
}

// Only the first answer to the invoice's current transfer counts.
Async<> RecordAnswer(const RequestContext& context, Transaction& txn, Transfer answer) {
  Invoice invoice = co_await GetInvoice(txn, answer.order);
  if (!IsWaitingFor(invoice, answer)) co_return;
  const bool is_refund = invoice.status == "refunding";
  if (is_refund && !answer.accepted) throw std::runtime_error("the bank has refused a refund");
  SetStatus(context, txn, &invoice, is_refund ? "refunded" : answer.accepted ? "paid" : "refused");
  if (!answer.accepted) co_return;
  Book(txn, answer);
  Push(context, txn, kMailQueue,
       {{"user", invoice.user}, {"order", invoice.order}, {"status", invoice.status}});
}

// The balancer does not forward this route: it is for the bank alone.
Async<Json> ReceiveAnswer(const Request& request, Transaction& txn) {
  co_await RecordAnswer(request.context, txn, request.body);
  co_return Json::object();
}

Async<> CancelIfUnpaid(const RequestContext& context, Transaction& txn, std::string order) {
  Invoice invoice = co_await GetInvoice(txn, order);
  if (IsUnpaid(invoice)) SetStatus(context, txn, &invoice, "cancelled");
  // The bank may still refuse.
  if (invoice.status == "paying") {
    Push(context, txn, kPaymentQueue, {{"expire", order}}, {.delay = 10s});
  }
}

Async<> RunTask(Service* service, const RequestContext& context, const Json& task,
                Transaction& txn) {
  if (task.contains("expire")) {
    co_return co_await CancelIfUnpaid(context, txn, task["expire"]);
  }
  const Transfer transfer = task.at("transfer");
  const Invoice invoice = co_await GetInvoice(txn, transfer.order);
  if (!IsWaitingFor(invoice, transfer)) co_return;
  const Json answer = co_await service->Call(context, "bank", "/transfers", transfer);
  co_await RecordAnswer(context, txn, answer);
}

Async<Json> ListLedger(const Request& request, Transaction& txn) {
  return ListNewestFirst(request, txn, kLedger.KeyOf(""));
}

}  // namespace
}  // namespace shop

int main(int argc, char** argv) {
  using namespace shop;
  Service service("payment", argc, argv);
  service.Resolve({"bank"});
  service.Route("POST /api/payments/*", Access::kCustomer, Pay);
  service.Route("POST /api/payments/*/refund", Access::kClerk, Refund);
  service.Route("GET /api/payments/ledger", Access::kClerk, ListLedger);
  service.Route("POST /bank-answers", Access::kAnyone, ReceiveAnswer);
  CreateAtStart(kInvoices);
  CreateAtStart(kLedger);
  service.Work(kPaymentQueue, std::bind_front(RunTask, &service));
  service.Run();
}
