// The errors with which a command or a read may be refused; api/errors/store_list.h lists them.
// Failures of the environment are a Status instead.
#pragma once

#include <cstdint>
#include <string_view>

#include "api/errors/store_list.h"

namespace keel::kv {

enum class KvError : uint8_t {
#define KEEL_KV_ERROR_NAME(name, number, ...) name = number,
  KEEL_STORE_ERROR_LIST(KEEL_KV_ERROR_NAME)
#undef KEEL_KV_ERROR_NAME
};

[[nodiscard]] std::string_view KvErrorText(KvError error);

}  // namespace keel::kv
