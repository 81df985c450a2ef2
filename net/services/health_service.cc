#include "net/services/health_service.h"

#include <memory>
#include <optional>
#include <string>
#include <utility>

#include "api/grpc/health/v1/health.pb.h"
#include "base/bytes.h"
#include "net/services/proto_call.h"

namespace keel::net {

using grpc::health::v1::HealthCheckRequest;
using grpc::health::v1::HealthCheckResponse;

namespace {

// The rest of a longer service name is neither shown nor kept.
constexpr size_t kServiceBytesMax = 200;

HealthCheckResponse ResponseOf(bool serving) {
  HealthCheckResponse response;
  response.set_status(serving ? HealthCheckResponse::SERVING : HealthCheckResponse::NOT_SERVING);
  return response;
}

}  // namespace

// One Watch call. It compares the current state with the last one that it sent, so it needs no
// queue.
class HealthService::Watcher final : public CallHandler {
 public:
  Watcher(HealthService* service, ServerCall call) : service_(service), call_(call) {
    service_->watchers_.insert(this);
  }
  ~Watcher() override { service_->watchers_.erase(this); }

  Flow OnMessage(std::string_view bytes) override {
    const Result<HealthCheckRequest> request = ParseMessage<HealthCheckRequest>(bytes);
    if (!request.ok()) {
      call_.Finish(request.status());
    } else if (!watched_) {
      service_->refresh_();
      watched_ = request->service().substr(0, kServiceBytesMax);
      SendStatus();
    }
    return Flow::kMore;
  }
  // Keep the call open: the client sends one request and then only reads.
  void OnHalfClose() override {
    if (!watched_) call_.Finish(Internal("the request ended before its message"));
  }
  void OnWritable() override { SendStatus(); }

  void SendStatus() {
    if (!watched_) return;
    HealthCheckResponse response = ResponseOf(service_->serving_);
    if (!watched_->empty()) response.set_status(HealthCheckResponse::SERVICE_UNKNOWN);
    if (sent_ == response.status()) return;
    const WriteResult result = call_.Write(SerializeMessage(response));
    if (result == WriteResult::kMore || result == WriteResult::kFull) sent_ = response.status();
  }

 private:
  HealthService* service_;
  ServerCall call_;
  std::optional<std::string> watched_;
  std::optional<int> sent_;
};

HealthService::HealthService(std::function<void()> refresh) : refresh_(std::move(refresh)) {}

void HealthService::AddTo(MethodTable* table) {
  table->AddUnary(
      "/grpc.health.v1.Health/Check",
      UnaryOf<HealthCheckRequest>(
          [this](const HealthCheckRequest& request) -> Result<HealthCheckResponse> {
            refresh_();
            if (request.service().empty()) return ResponseOf(serving_);
            return NotFound("unknown service " + ToPrintable(request.service(), kServiceBytesMax));
          }));
  table->AddStreaming("/grpc.health.v1.Health/Watch", [this](ServerCall call, const CallContext&) {
    return std::make_unique<Watcher>(this, call);
  });
}

void HealthService::SetServing(bool serving) {
  if (std::exchange(serving_, serving) == serving) return;
  for (Watcher* watcher : watchers_) watcher->SendStatus();
}

}  // namespace keel::net
