// A change of a row reads its old value, which in a large store is often not in the kernel's cache.
// Commands run one after the other, so each would wait for the disk on its own. Instead, the store
// starts all these reads of a batch before it runs the first command.
#pragma once

#include <string_view>

#include "kv/engine/value_files.h"
#include "kv/index/key_cache.h"
#include "kv/table/tables.h"

namespace keel::kv {

// Starts to read the rows that an encoded command names, if the cache knows where they are. It
// neither waits nor fails, and has no effect on any result.
void PrefetchRows(std::string_view command, const Tables& tables, KeyCache* cache,
                  ValueReader* values);

}  // namespace keel::kv
