#include "client/cpp/host/observe.h"

#include <cstdio>

#include "net/rpc/metadata.h"

namespace keel {

namespace {

// A broken log or exporter must not fail the call that it observes.
template <class Function>
void IgnoreExceptions(const Function& function) {
  try {
    function();
  } catch (...) {  // NOLINT(bugprone-empty-catch)
  }
}

}  // namespace

void WriteLog(const ClientObserver& observer, LogRecord::Level level, std::string text,
              const Status& error) {
  if (!error.ok()) text.append(": ").append(error.message());
  if (observer.on_log) {
    IgnoreExceptions([&] { observer.on_log({level, std::move(text), error}); });
  } else if (level == LogRecord::Level::kWarning) {
    const std::string line = "keel: " + text + "\n";
    (void)std::fwrite(line.data(), 1, line.size(), stderr);
  }
}

void ReportCall(const ClientObserver& observer, const CallReport& call) {
  IgnoreExceptions([&] { observer.on_call(call); });
}

std::string TraceParentOf(const View& view) {
  std::string header = view.traceparent;
  const auto& of_this_thread = ObserverOf(view).traceparent;
  if (header.empty() && of_this_thread) IgnoreExceptions([&] { header = of_this_thread(); });
  // The header may come from the program's own client, and HTTP/2 would refuse the whole call.
  if (!header.empty() && !net::Metadata::MaySend({"traceparent", header})) header.clear();
  return header;
}

View internal::InCurrentTrace(View view) {
  view.traceparent = TraceParentOf(view);
  return view;
}

}  // namespace keel
