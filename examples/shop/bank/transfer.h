// A request to the bank to move money, and the bank's answer. The bank executes each id once.
#pragma once

#include <string>

#include "examples/shop/common/basics.h"

namespace shop {

struct Transfer {
  std::string id;
  std::string order;
  int64_t cents = 0;  // negative for a refund
  std::string card;
  bool accepted = false;  // set by the bank
};
KEEL_JSON(Transfer, id, order, cents, card, accepted)

}  // namespace shop
