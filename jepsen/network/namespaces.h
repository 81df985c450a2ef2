// Network namespaces: one for the tool and one for each node.
#pragma once

#include <functional>

#include "base/result.h"

namespace keel::jepsen {

// Moves the process into a new network namespace. Without root it also creates a user namespace, if
// the system allows that. Call this before the first thread starts. The kernel removes the bridges,
// links and rules in the namespace when its last process ends, so the tool needs no cleanup.
Status EnterOwnNetwork();

// Owns the descriptor of a new network namespace and so keeps the namespace alive.
class Namespace {
 public:
  static Result<Namespace> Make();
  Namespace(Namespace&& other) noexcept : descriptor_(other.descriptor_) { other.descriptor_ = -1; }
  Namespace& operator=(Namespace&&) = delete;
  ~Namespace();

  [[nodiscard]] int descriptor() const { return descriptor_; }
  // Runs `work` on a new thread in the namespace and waits for it. Sockets that `work` creates stay
  // in the namespace.
  void Run(const std::function<void()>& work) const;

 private:
  explicit Namespace(int descriptor) : descriptor_(descriptor) {}

  int descriptor_;
};

}  // namespace keel::jepsen
