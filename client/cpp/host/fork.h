// Keeps a forked child away from the objects of its parent.
//
// The child has none of the parent's threads, so it must not wait for them, nor take a mutex that
// one may have held. It shares the parent's sockets, so it must not use them either.
#pragma once

#include <unistd.h>

#include <memory>
#include <utility>

#include "base/mutex.h"
#include "base/status.h"

namespace keel {

// Remembers the process that has created it. Any thread may use it.
class HomeProcess {
 public:
  [[nodiscard]] bool IsForked() const { return getpid() != id_; }
  // Returns an error in a forked child.
  [[nodiscard]] Status Check() const;

 private:
  pid_t id_ = getpid();
};

// Keeps a pointer to an object that is never destroyed, so that leak checkers do not report it.
void KeepForever(const void* object);

// Like make_shared, but a forked child never destroys the object.
template <class T, class... Arguments>
std::shared_ptr<T> MakeForThisProcess(Arguments&&... arguments) {
  return {new T(std::forward<Arguments>(arguments)...), [process = HomeProcess()](const T* object) {
            process.IsForked() ? KeepForever(object) : delete object;
          }};
}

// fork() waits for this mutex, so a child finds it unlocked, and its data whole. Its holder must
// not create, destroy or lock another one, nor run the program's code.
class KEEL_LOCKABLE ForkSafeMutex : public Mutex {
 public:
  ForkSafeMutex();
  ForkSafeMutex(const ForkSafeMutex&) = delete;
  ForkSafeMutex& operator=(const ForkSafeMutex&) = delete;
  ~ForkSafeMutex();
};

}  // namespace keel
