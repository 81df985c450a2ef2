// Ties a callback to the lifetime of an object: after the object is destroyed, the callback does
// nothing.
//
// Use it for tasks that an executor may still hold when their object has been destroyed. The object
// has a LifetimeToken as a member and posts `alive_.Guard(callback)`. Both live on one executor, so
// the token does not protect against other threads.
#pragma once

#include <concepts>
#include <memory>
#include <utility>

namespace keel::net {

class LifetimeToken {
 public:
  LifetimeToken() = default;
  LifetimeToken(const LifetimeToken&) = delete;
  LifetimeToken& operator=(const LifetimeToken&) = delete;

  template <class Callback>
  [[nodiscard]] auto Guard(Callback callback) const {
    return [token = std::weak_ptr<const char>(token_),
            callback = std::move(callback)]<class... Arguments>(Arguments&&... arguments) mutable
      requires std::invocable<Callback&, Arguments...>
    {
      if (!token.expired()) callback(std::forward<Arguments>(arguments)...);
    };
  }
  // Any thread may ask the result whether the object is gone, to avoid needless work.
  [[nodiscard]] std::weak_ptr<const void> Watch() const { return token_; }

 private:
  std::shared_ptr<const char> token_ = std::make_shared<const char>('\0');
};

}  // namespace keel::net
