#include "keel/pages.h"

#include <algorithm>
#include <utility>

namespace keel::client {

Pages::Pages(Kv kv, GetRequest request, uint64_t page_size)
    : kv_(std::move(kv)), request_(std::move(request)), left_(request_.limit) {
  request_.limit = page_size;
  if (page_size == 0) {
    status_ = InvalidArgument("the size of a page must be at least 1");
  } else if (request_.order_by != GetRequest::Target::kKey) {
    // All keys would have to be read before the first page.
    status_ = InvalidArgument("List() can sort only by key: use Get() for other orders");
  }
  finished_ = !status_.ok();
}

Pages::Iterator Pages::begin() {
  while (!finished_ && position_ >= page_.kvs.size()) Fetch();
  return Iterator(this);
}

void Pages::Advance() {
  ++position_;
  while (!finished_ && position_ >= page_.kvs.size()) Fetch();
}

Result<std::vector<KeyValue>> Pages::Next() {
  if (!finished_) Fetch();
  KEEL_RETURN_IF_ERROR(status_);
  return std::exchange(page_.kvs, {});
}

void Pages::Fetch() {
  position_ = 0;
  page_.kvs.clear();
  if (last_page_) {
    finished_ = true;
    return;
  }
  GetRequest request = request_;
  if (left_ != 0) request.limit = std::min(left_, request.limit);
  // In a view, a range from "\0" includes the empty key, so the page after that key has it again.
  const bool repeats_empty_key = has_fetched_ && request.order != GetRequest::Order::kDescend &&
                                 request.range.begin == KeyRange::All().begin;
  if (repeats_empty_key) ++request.limit;
  Result<GetResult> page = kv_.Get(std::move(request));
  if (!page.ok()) {
    status_ = page.status();
    finished_ = true;
    return;
  }
  page_ = std::move(*page);
  if (repeats_empty_key)
    std::erase_if(page_.kvs, [](const KeyValue& kv) { return kv.key.empty(); });
  has_fetched_ = true;
  if (std::exchange(request_.with_count, false)) count_ = page_.count;
  if (request_.revision.IsNone()) request_.revision = page_.header.revision;
  last_page_ = !page_.more || request_.range.IsOne();
  if (left_ != 0) {
    left_ -= std::min<uint64_t>(left_, page_.kvs.size());
    if (left_ == 0) last_page_ = true;
  }
  if (page_.kvs.empty()) {
    finished_ = true;
  } else if (request_.order == GetRequest::Order::kDescend) {
    // The end "\0" would mean that the range has no end.
    if (page_.kvs.back().key == KeyRange::All().begin) last_page_ = true;
    request_.range.end = page_.kvs.back().key;
  } else {
    // The smallest key that is greater than the last one.
    request_.range.begin = page_.kvs.back().key + '\0';
  }
}

}  // namespace keel::client
