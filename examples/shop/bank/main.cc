// A simulated bank. The name of the card selects its behaviour:
//
//   good   accepts the transfer
//   slow   accepts it, but its first reply comes after the shop has stopped waiting
//   twice  accepts it, replies, and also posts the answer to the payment service
//   other  refuses it
//
// It keeps its own records in bank/transfers/ID, against which the shop's books can be checked.
#include "examples/shop/bank/transfer.h"
#include "examples/shop/common/service.h"

namespace shop {
namespace {

constexpr Duration kSlowReplyDelay = 2s;

Async<> AnswerAgain(Service* service, std::string request_id, Json answer) {
  const RequestContext context(request_id, 5s);
  co_await service->Call(context, "payment", "/bank-answers", answer);
}

Async<Json> Execute(Service* service, const Request& request, Transaction& txn) {
  Transfer transfer = request.body;
  const std::string key = "bank/transfers/" + transfer.id;
  const auto earlier = co_await txn.Get<Transfer>(key, use_awaitable);
  if (earlier) co_return *earlier;
  transfer.accepted =
      transfer.card == "good" || transfer.card == "slow" || transfer.card == "twice";
  txn.Put(key, transfer);
  co_await txn.Commit(use_awaitable);
  if (transfer.card == "twice") Spawn(AnswerAgain(service, request.context.request_id, transfer));
  if (transfer.card == "slow") {
    co_await Sleep(kSlowReplyDelay);
  }
  co_return transfer;
}

}  // namespace
}  // namespace shop

int main(int argc, char** argv) {
  using namespace shop;
  Service service("bank", argc, argv);
  service.Resolve({"payment"});
  service.Route("POST /transfers", Access::kAnyone, std::bind_front(Execute, &service));
  service.Run();
}
