// Serves the web console at /console, to which / leads (docs/guides/console.md).
//
// The files contain no data, so they need no login. The page gets its data through the JSON
// gateway, with the permissions of its user. The handlers belong to the transport's executor.
#pragma once

#include "net/rpc/http.h"
#include "server/console/files.h"

namespace keel::console {

void AddRoutes(net::HttpTable* table);
// Replaces the file with the same name, if the table has one.
void AddFile(const File& file, net::HttpTable* table);
// Adds only a page that says how to switch the console on.
void AddDisabledRoute(net::HttpTable* table);

}  // namespace keel::console
