// keel.api.Console: the state of all members, their slow requests and the archive.
//
// Other members may hang. So all calls share one fetch from each, and
// wait for it only briefly. The service belongs to the client thread.
#pragma once

#include <functional>
#include <memory>
#include <string>

#include "base/once_callback.h"
#include "base/result.h"
#include "net/rpc/method_table.h"
#include "server/node/members/membership.h"

namespace keel::api {
class SlowRequest;
}

namespace keel::server_api {

struct ServiceParts;
struct SlowRequestRecord;

// The parts of a member that the service reads. The functions are called on the client thread, must
// not block, and may call `done` on any thread.
struct ConsoleSources {
  using Done = OnceCallback<Result<std::string>>;
  // Returns an encoded MemberReport, or an empty string if the member's version has none.
  std::function<void(const node::MemberInfo& member, Done done)> fetch_report;
  // Returns an encoded ListArchiveResponse.
  std::function<std::string()> list_archive;
};

void AddConsole(const std::shared_ptr<ServiceParts>& parts, ConsoleSources sources,
                net::MethodTable* methods);

// Fills all fields except the member and the key.
void WriteSlowRequest(const SlowRequestRecord& record, api::SlowRequest* to);

}  // namespace keel::server_api
