#include "client/cpp/core/raw.h"

#include "client/cpp/core/dispatcher.h"

namespace keel {

Status internal::UnreadableResponse(Retry retry) {
  return OutcomeUnknownIfWrite(retry,
                               Internal("the server's response is not a valid Protobuf message"));
}

void WrapChannels(Options* options, ChannelWrapper wrap) {
  options->single_calls = true;
  options->test_hooks = std::make_shared<internal::TestHooks>(internal::TestHooks{std::move(wrap)});
}

Operation StartRaw(const Client& client, const std::string& path, std::string request,
                   const RawOptions& options, Done<Result<std::string>> done) {
  Dispatcher* const core = client.core();
  const Milliseconds timeout = options.timeout.value_or(core->options().timeout);
  return core->Submit({.own_path = path,
                       .request = std::move(request),
                       .route = Route::Of(options.target),
                       .retry = options.retry,
                       .timeout_us = ToTimeoutUs(timeout),
                       .metadata = options.metadata,
                       .done = std::move(done)});
}

Status Call(const Client& client, const std::string& path,
            const google::protobuf::MessageLite& request, google::protobuf::MessageLite* response,
            const RawOptions& options) {
  Result<std::string> answer =
      internal::Await<Result<std::string>>(*client.core(), [&](Done<Result<std::string>> done) {
        StartRaw(client, path, request.SerializeAsString(), options, std::move(done));
      });
  KEEL_RETURN_IF_ERROR(answer.status());
  if (!response->ParseFromString(*answer)) return internal::UnreadableResponse(options.retry);
  return {};
}

}  // namespace keel
