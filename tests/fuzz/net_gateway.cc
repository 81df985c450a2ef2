// Fuzzes the HTTP gateway. The first byte chooses the method and the form, and the rest is the
// body. Every request must get a whole response, and no body may cause an error of the server.
#include <cstdint>
#include <iterator>

#include "api/etcdserverpb/auth.pb.h"
#include "api/etcdserverpb/kv.pb.h"
#include "api/etcdserverpb/watch.pb.h"
#include "net/services/proto_call.h"
#include "tests/support/api/gateway.h"
#include "tests/unit/net/manual_executor.h"

namespace keel::net {
namespace {

namespace pb = etcdserverpb;

class Watches final : public CallHandler {
 public:
  explicit Watches(ServerCall call) : call_(call) {}
  Flow OnMessage(std::string_view bytes) override {
    pb::WatchResponse response;
    const Result<pb::WatchRequest> request = ParseMessage<pb::WatchRequest>(bytes);
    if (request.ok()) response.add_events()->mutable_kv()->set_key(request->create_request().key());
    (void)call_.Write(SerializeMessage(response));
    return Flow::kMore;
  }
  void OnHalfClose() override { call_.Finish(Unavailable("the end")); }

 private:
  const ServerCall call_;
};

const MethodTable* Methods() {
  static MethodTable methods;
  methods.AddUnary("/etcdserverpb.KV/Txn", UnaryOf<pb::TxnRequest>([](const auto&) {
                     return Result<pb::TxnResponse>(pb::TxnResponse());
                   }));
  methods.AddUnary("/etcdserverpb.Auth/UserAdd",
                   UnaryOf<pb::AuthUserAddRequest>([](const auto& request) {
                     return Result<pb::AuthUserAddResponse>(InvalidArgument(request.name()));
                   }));
  methods.AddStreaming("/etcdserverpb.Watch/Watch", [](ServerCall call, const CallContext&) {
    return std::make_unique<Watches>(call);
  });
  return &methods;
}

void Run(uint8_t choice, std::string_view body) {
  constexpr const char* kPaths[] = {
      "/v3/kv/txn",           "/v3/auth/user/add",          "/v3/watch",
      "/etcdserverpb.KV/Txn", "/etcdserverpb.Auth/UserAdd", "/etcdserverpb.Watch/Watch"};
  static ManualExecutor executor;
  static api_test::Gateway gateway(
      Methods(), &executor,
      [](const CallContext&, bool, OnceCallback<Status> done) { std::move(done)(Status()); });
  api_test::RecordingSink sink;
  const std::string path = kPaths[choice % std::size(kPaths)];
  Metadata headers;
  headers.Add({"content-type", path.ends_with("/Watch") ? kConnectStreamType : kConnectType});
  gateway.Post(path, body, &sink, "", headers);
  executor.Run();
  KEEL_CHECK(sink.is_done) << path;
  // gRPC's code for a message that cannot be parsed is INTERNAL.
  const auto has = [&sink](std::string_view text) {
    return sink.body.find(text) != sink.body.npos;
  };
  KEEL_CHECK(sink.status == 200 || has("\"code\":3") || has("\"invalid_argument\"") ||
             has("is not a valid"))
      << sink.body;
}

}  // namespace
}  // namespace keel::net

extern "C" int LLVMFuzzerTestOneInput(const uint8_t* data, size_t size) {
  if (size > 0) keel::net::Run(data[0], {reinterpret_cast<const char*>(data + 1), size - 1});
  return 0;
}
