// Includes all that most programs need of libkeel; docs/reference/sdk.md explains it. Three headers
// need other libraries, and are left out: keel/asio.h, keel/json.h and keel/testing.h.
// Coroutines need keel/asio.h or keel/coroutine.h.
#pragma once

#include "keel/cache.h"        // IWYU pragma: export
#include "keel/changes.h"      // IWYU pragma: export
#include "keel/client.h"       // IWYU pragma: export
#include "keel/cluster.h"      // IWYU pragma: export
#include "keel/codec.h"        // IWYU pragma: export
#include "keel/election.h"     // IWYU pragma: export
#include "keel/history.h"      // IWYU pragma: export
#include "keel/kv.h"           // IWYU pragma: export
#include "keel/lease.h"        // IWYU pragma: export
#include "keel/live_config.h"  // IWYU pragma: export
#include "keel/lock.h"         // IWYU pragma: export
#include "keel/maintenance.h"  // IWYU pragma: export
#include "keel/observer.h"     // IWYU pragma: export
#include "keel/options.h"      // IWYU pragma: export
#include "keel/pages.h"        // IWYU pragma: export
#include "keel/queue.h"        // IWYU pragma: export
#include "keel/services.h"     // IWYU pragma: export
#include "keel/table.h"        // IWYU pragma: export
#include "keel/transaction.h"  // IWYU pragma: export
#include "keel/txn.h"          // IWYU pragma: export
#include "keel/types.h"        // IWYU pragma: export
#include "keel/watch.h"        // IWYU pragma: export
