#include "client/cpp/core/login.h"

#include <string_view>

namespace keel::client {

void Login::Await(std::function<void(const Status&)> then) {
  waiting_.push_back(std::move(then));
  if (std::exchange(is_running_, true)) return;
  authenticate_([this](const Status& status, std::string token) {
    is_running_ = false;
    is_done_ = status.ok();
    token_ = std::move(token);
    for (const auto& waiting : std::exchange(waiting_, {})) waiting(status);
  });
}

bool Login::IsRefusal(const Status& status) {
  if (!is_wanted_ || status.ok()) return false;
  const std::string_view words = status.message();
  // The last of these errors means that authentication was enabled after the client had learned
  // that it was off.
  for (const std::string_view refusal :
       {"invalid auth token", "revision of auth store is old", "user name is empty"}) {
    if (words.find(refusal) == std::string_view::npos) continue;
    is_done_ = false;
    return true;
  }
  return false;
}

}  // namespace keel::client
