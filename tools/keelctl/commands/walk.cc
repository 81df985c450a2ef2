#include "tools/keelctl/commands/walk.h"

#include <algorithm>

#include "tools/keelctl/calls/interrupt.h"
#include "tools/keelctl/calls/methods.h"
#include "tools/keelctl/output/printer.h"

namespace keel::ctl {

int64_t FitPage(const pb::RangeResponse& last) {
  const size_t bytes = std::max<size_t>(last.ByteSizeLong(), 1);
  const size_t fitting = kPageBytes * static_cast<size_t>(last.kvs_size()) / bytes;
  return std::clamp<int64_t>(static_cast<int64_t>(fitting), 1, kPageKeysMax);
}

Result<WalkResult> WalkPrefix(Calls& calls, const WalkOptions& options,
                              const std::function<void(uint64_t)>& total,
                              const std::function<bool(const mvccpb::KeyValue&)>& take) {
  WalkResult walked;
  pb::RangeRequest request;
  request.set_key(options.prefix.empty() ? std::string(1, '\0') : options.prefix);
  if (!options.is_one_key) request.set_range_end(PrefixEnd(options.prefix));
  request.set_serializable(options.serializable);
  request.set_revision(options.revision);
  request.set_keys_only(options.keys_only);
  request.set_limit(16);
  while (true) {
    if (interrupt::StopRequested()) return Cancelled("interrupted");
    const auto page = calls.Any<pb::RangeResponse>(method::kRange, request);
    if (!page.ok()) {
      const bool too_large = page.status().code() == Code::kResourceExhausted;
      if (!too_large || request.limit() == 1) return page.status();
      request.set_limit(std::max<int64_t>(1, request.limit() / 4));
      continue;
    }
    if (walked.revision == 0) {
      walked.revision = options.revision != 0 ? options.revision : page->header().revision();
      total(static_cast<uint64_t>(page->count()));
    }
    for (const mvccpb::KeyValue& kv : page->kvs()) {
      ++walked.keys;
      if (!take(kv)) return walked;
    }
    if (!page->more() || page->kvs().empty()) return walked;
    request.set_revision(walked.revision);
    request.set_skip_count(true);
    request.set_key(page->kvs().rbegin()->key() + std::string(1, '\0'));
    request.set_limit(FitPage(*page));
  }
}

}  // namespace keel::ctl
