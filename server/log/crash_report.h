// Writes the stack of a crash or of a failed check to the log, with glog's failure handler.
//
// The process then dies of its signal, even if nobody reads the log. In a build with a sanitizer,
// the sanitizer reports invalid accesses instead.
#pragma once

#include <memory>

#include "server/log/async_log.h"

namespace keel::server {

// Gives the thread that creates it a second stack, on which an overflow of the first is reported.
// The same thread must destroy it.
class SignalStack {
 public:
  SignalStack();
  ~SignalStack();
  SignalStack(const SignalStack&) = delete;
  SignalStack& operator=(const SignalStack&) = delete;

 private:
  std::unique_ptr<char[]> memory_;  // null if a sanitizer has given the thread such a stack
};

// A process has at most one, on its main thread. The log must outlive it.
class CrashReporter {
 public:
  explicit CrashReporter(const AsyncLog* log);
  ~CrashReporter();
  CrashReporter(const CrashReporter&) = delete;
  CrashReporter& operator=(const CrashReporter&) = delete;

 private:
  SignalStack stack_;
};

}  // namespace keel::server
