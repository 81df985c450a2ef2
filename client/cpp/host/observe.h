// Calls the program's observer. Any thread may use these functions.
#pragma once

#include <string>
#include <utility>

#include "keel/observer.h"
#include "keel/view.h"

namespace keel {

// client.cc defines this, because it needs the dispatcher.
[[nodiscard]] const ClientObserver& ObserverOf(const View& view);

// Logs `text`, followed by the message of `error` if there is one.
void WriteLog(const ClientObserver& observer, LogRecord::Level level, std::string text,
              const Status& error = {});
inline void Warn(const View& view, std::string text, const Status& error = {}) {
  WriteLog(ObserverOf(view), LogRecord::Level::kWarning, std::move(text), error);
}

// Requires that `observer.on_call` is set.
void ReportCall(const ClientObserver& observer, const CallReport& call);

// Returns the view's own traceparent, or else that of the current thread.
[[nodiscard]] std::string TraceParentOf(const View& view);

}  // namespace keel
