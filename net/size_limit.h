// A limit in bytes that is either fixed or looked up at each use, so that it can change while
// connections are open. Any thread that uses the limit may call its function.
#pragma once

#include <cstddef>
#include <functional>
#include <utility>

namespace keel::net {

class SizeLimit {
 public:
  SizeLimit(size_t bytes) : bytes_(bytes) {}  // NOLINT(google-explicit-constructor)
  explicit SizeLimit(std::function<size_t()> look_up) : look_up_(std::move(look_up)) {}

  [[nodiscard]] size_t bytes() const { return look_up_ ? look_up_() : bytes_; }

 private:
  size_t bytes_ = 0;
  std::function<size_t()> look_up_;
};

}  // namespace keel::net
