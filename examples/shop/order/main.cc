// The routes of the order service; order.h describes its data.
#include "examples/shop/order/order.h"

int main(int argc, char** argv) {
  using namespace shop;
  Service service("order", argc, argv);
  service.Route("GET /api/items", Access::kAnyone, ListItems);
  service.Route("PUT /api/items/*", Access::kClerk, PutItem);
  service.Route("GET /api/cart", Access::kCustomer, GetCart);
  service.Route("PUT /api/cart", Access::kCustomer, PutCart);
  service.Route("POST /api/orders", Access::kCustomer, PlaceOrder);
  service.Route("GET /api/orders", Access::kCustomer, ListOrders);
  service.Route("GET /api/orders/*", Access::kCustomer, GetOrder);
  CreateAtStart(kItems);
  CreateAtStart(kRequests);
  service.Work(kOrderQueue, ApplyChange);
  Metric("shop_orders_total") = 0;
  service.Run();
}
