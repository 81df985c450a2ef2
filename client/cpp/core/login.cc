#include "client/cpp/core/login.h"

#include "client/cpp/core/outcome.h"

namespace keel {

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
  if (!is_wanted_ || !IsTokenRefusal(status)) return false;
  is_done_ = false;
  return true;
}

}  // namespace keel
