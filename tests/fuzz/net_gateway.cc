// Fuzzes the JSON gateway. The first byte chooses the method, and the rest is the body. Every
// request must get a whole response, and no body may cause an error of the server.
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
  constexpr const char* kPaths[] = {"/v3/kv/txn", "/v3/auth/user/add", "/v3/watch"};
  static ManualExecutor executor;
  static api_test::Gateway gateway(
      Methods(), &executor,
      [](const CallContext&, bool, OnceCallback<Status> done) { std::move(done)(Status()); });
  api_test::RecordingSink sink;
  gateway.Post(kPaths[choice % std::size(kPaths)], body, &sink);
  executor.Run();
  KEEL_CHECK(sink.is_done && (sink.status == 200 || sink.status == 400)) << sink.body;
  KEEL_CHECK(sink.status == 200 || sink.body.find("\"code\":3") != std::string::npos) << sink.body;
}

}  // namespace
}  // namespace keel::net

extern "C" int LLVMFuzzerTestOneInput(const uint8_t* data, size_t size) {
  if (size > 0) keel::net::Run(data[0], {reinterpret_cast<const char*>(data + 1), size - 1});
  return 0;
}
