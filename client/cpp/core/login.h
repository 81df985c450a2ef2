// Logs the client in when Options::user is set, and again when the server does not accept the token
// any more. Belongs to the executor.
#pragma once

#include <functional>
#include <string>
#include <utility>
#include <vector>

#include "base/status.h"

namespace keel {

class Login {
 public:
  // Sends the request, and calls `done` with the token or the failure. The token is empty if the
  // server does not use authentication.
  using Authenticate = std::function<void(std::function<void(Status, std::string token)> done)>;
  Login(bool is_wanted, Authenticate authenticate)
      : is_wanted_(is_wanted), authenticate_(std::move(authenticate)) {}

  [[nodiscard]] const std::string& token() const { return token_; }
  [[nodiscard]] bool is_needed() const { return is_wanted_ && !is_done_; }
  // Calls `then` once the client is logged in, or with the failure. Requires is_needed().
  void Await(std::function<void(const Status&)> then);
  // Returns whether `status` means that the client must log in again, and forgets the token if so.
  [[nodiscard]] bool IsRefusal(const Status& status);

 private:
  const bool is_wanted_;
  const Authenticate authenticate_;
  bool is_done_ = false;
  bool is_running_ = false;
  std::string token_;
  std::vector<std::function<void(const Status&)>> waiting_;
};

}  // namespace keel
