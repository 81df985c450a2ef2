// Includes the headers of libkeel's typed interface, which docs/reference/sdk.md explains. Those
// that take long to compile are left out: keel/json.h, keel/table.h, keel/queue.h,
// keel/live_config.h, keel/asio.h and keel/async_transact.h.
#pragma once

#include "keel/acquire_options.h"  // IWYU pragma: export
#include "keel/cache.h"            // IWYU pragma: export
#include "keel/changes.h"          // IWYU pragma: export
#include "keel/client.h"           // IWYU pragma: export
#include "keel/cluster.h"          // IWYU pragma: export
#include "keel/codec.h"            // IWYU pragma: export
#include "keel/config_snapshot.h"  // IWYU pragma: export
#include "keel/election.h"         // IWYU pragma: export
#include "keel/history.h"          // IWYU pragma: export
#include "keel/kv.h"               // IWYU pragma: export
#include "keel/lease.h"            // IWYU pragma: export
#include "keel/lock.h"             // IWYU pragma: export
#include "keel/maintenance.h"      // IWYU pragma: export
#include "keel/options.h"          // IWYU pragma: export
#include "keel/pages.h"            // IWYU pragma: export
#include "keel/pipeline.h"         // IWYU pragma: export
#include "keel/services.h"         // IWYU pragma: export
#include "keel/transaction.h"      // IWYU pragma: export
#include "keel/txn.h"              // IWYU pragma: export
#include "keel/typed.h"            // IWYU pragma: export
#include "keel/types.h"            // IWYU pragma: export
#include "keel/watch.h"            // IWYU pragma: export
