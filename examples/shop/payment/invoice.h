// An invoice: what the order service hands to the payment service. The order service only creates
// it. The payment service makes all changes, and reports each one through the order queue.
//
//   open --> paying --> paid --> refunding --> refunded
//    |        |  ^
//    |        v  |
//    |       refused
//    |        |
//    +--------+--> cancelled, if nobody pays in time
#pragma once

#include <string>

#include "examples/shop/common/connection.h"

namespace shop {

struct Invoice {
  std::string order;
  std::string user;
  int64_t cents = 0;
  std::string status = "open";
  // Counts the changes of the status, so that reports can be put in order.
  int64_t sequence = 0;
  // The id of the newest transfer that the bank was asked for.
  std::string transfer;
};
KEEL_JSON(Invoice, order, user, cents, status, sequence, transfer)

// The id of an invoice is that of its order.
inline const Table<Invoice> kInvoices("payment/invoices");

}  // namespace shop
