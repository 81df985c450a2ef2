// Turns an operation of a view into a call of the core: encodes the request, and decodes the
// response when it arrives.
//
// The .cc files of the views include this header.
#pragma once

#include <google/protobuf/message_lite.h>

#include <string>
#include <utility>

#include "client/cpp/core/dispatcher.h"
#include "keel/client.h"

namespace keel {

struct Method {
  const char* path;
  Retry retry;
  Length length = Length::kShort;
  Retry retry_without_session = Retry::kSafe;
  Milliseconds wait{0};  // see CallSpec::wait_us
  bool by_client = false;
  bool (*shows_conflict)(const std::string& reply) = nullptr;
};

// Returns the view's own target if it has one.
[[nodiscard]] inline Route RouteFor(const View& view, Route otherwise) {
  return view.target.has_value() ? Route::Of(*view.target) : std::move(otherwise);
}

// `decode` converts a Response* to a Result.
template <class Response, class Answer, class Decoder>
Operation StartCall(const View& view, const Method& method, Route route,
                    const google::protobuf::MessageLite& request, Done<Answer> done,
                    Decoder decode) {
  return view.core->Submit({.path = method.path,
                            .request = request.SerializeAsString(),
                            .route = RouteFor(view, std::move(route)),
                            .retry = method.retry,
                            .retry_without_session = method.retry_without_session,
                            .timeout_us = ToTimeoutUs(view.timeout),
                            .length = method.length,
                            .wait_us = ToUs(method.wait),
                            .by_client = method.by_client,
                            .metadata = view.metadata,
                            .traceparent = method.by_client ? std::string() : TraceParentOf(view),
                            .shows_conflict = method.shows_conflict,
                            .is_abandoned = view.is_abandoned,
                            .done = [done = std::move(done), decode = std::move(decode),
                                     retry = method.retry](Result<std::string> answer) mutable {
                              if (!answer.ok()) return done(answer.status());
                              Response response;
                              if (!response.ParseFromString(*answer)) {
                                return done(internal::UnreadableResponse(retry));
                              }
                              done(decode(&response));
                            }});
}

}  // namespace keel
