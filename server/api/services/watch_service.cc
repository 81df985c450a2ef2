#include <memory>

#include "server/api/services/add_services.h"
#include "server/api/services/methods.h"
#include "server/api/watch/watch_stream.h"

namespace keel::server_api {

namespace {

std::unique_ptr<net::CallHandler> MakeWatchStream(const PartsPtr& parts, net::ServerCall call,
                                                  const Caller& caller) {
  return std::make_unique<WatchStream>(
      WatchStream::Environment{.dispatcher = parts->watches, .streams = parts->streams}, call,
      caller);
}

}  // namespace

// Any client may open a watch stream, because etcd's clients expect that. The stream then checks
// the permission for each watch request, and puts a refusal into its reply.
void AddWatch(const PartsPtr& parts, net::MethodTable* methods) {
  methods->AddStreaming("/etcdserverpb.Watch/Watch",
                        Streaming(parts, {.access = Access::kAnyone}, MakeWatchStream));
}

}  // namespace keel::server_api
