// A web service on Drogon that sells teapots: POST /orders/CHECKOUT replies with the order's
// number, or with 409 if none is left. Its argument is its port, and it reads keelctl's variables.
#include <drogon/drogon.h>
#include <keel/coroutine.h>
#include <keel/keel.h>

#include <string>

namespace {

struct Order {
  std::string checkout;
};
KEEL_JSON(Order, checkout)

const keel::Table<Order> kOrders("orders", {keel::UniqueIndexOn(&Order::checkout)});

keel::Scheduler ThisLoop() {
  trantor::EventLoop* const loop = trantor::EventLoop::getEventLoopOfCurrentThread();
  return keel::Scheduler([loop](auto resume) { loop->queueInLoop(std::move(resume)); });
}

drogon::Task<drogon::HttpResponsePtr> PlaceOrder(keel::Kv kv, Order order) {
  const trantor::EventLoop* const loop = trantor::EventLoop::getEventLoopOfCurrentThread();
  const keel::Scheduler here = ThisLoop();
  const auto sell = [&](keel::Transaction& txn) -> drogon::Task<keel::Result<keel::Reference>> {
    const auto same = keel::Where(&Order::checkout, order.checkout);
    const auto earlier = co_await kOrders.Query(txn, same, here);
    if (!earlier.rows.empty()) co_return earlier.rows[0].number();
    // Reading the stock makes concurrent orders conflict, so that Transact repeats this function.
    const int stock = (co_await txn.Get<int>("stock", here)).value_or(0);
    if (stock == 0) co_return keel::OutOfRange("sold out");
    txn.Put("stock", stock - 1);
    co_return kOrders.Insert(txn, order);
  };
  const keel::Result<keel::Reference> sold = co_await Transact(kv, sell, keel::AsResult(here));
  if (!loop->isInLoopThread()) std::abort();

  const auto reply = drogon::HttpResponse::newHttpResponse();
  reply->setBody(sold.ok() ? std::to_string(sold->number()) : sold.status().ToString());
  const bool is_sold_out = sold.status().code() == keel::Code::kOutOfRange;
  if (!sold.ok()) reply->setStatusCode(is_sold_out ? drogon::k409Conflict : drogon::k502BadGateway);
  co_return reply;
}

}  // namespace

int main(int argc, char** argv) {
  if (argc != 2) return 2;
  const keel::Client client(
      {.timeout = std::chrono::minutes(10), .first_contact_timeout = keel::Milliseconds(0)});
  OrThrow(kOrders.Create(client));
  const auto place = [&](drogon::HttpRequestPtr /*request*/,
                         std::string checkout) -> drogon::Task<drogon::HttpResponsePtr> {
    const Order order{checkout};
    co_return co_await PlaceOrder(client, order);
  };
  drogon::app()
      .registerHandler("/orders/{}", place, {drogon::Post})
      .addListener("127.0.0.1", static_cast<uint16_t>(std::stoi(argv[1])))
      .setIdleConnectionTimeout(0)
      .setThreadNum(2)
      .run();
}
