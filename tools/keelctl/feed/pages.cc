#include "tools/keelctl/feed/pages.h"

#include <algorithm>
#include <utility>

#include "base/numbers.h"
#include "tools/keelctl/calls/methods.h"
#include "tools/keelctl/commands/walk.h"
#include "tools/keelctl/output/printer.h"

namespace keel::ctl::feed {
namespace {

pb::RangeRequest RequestRows(const std::string& table, const std::string& first) {
  pb::RangeRequest request;
  request.set_key(table + "/" + first);
  request.set_range_end(PrefixEnd(table + "/"));
  request.set_skip_count(true);
  return request;
}

Head HeadOf(const pb::ResponseHeader& header) {
  return {.cluster = HexNumber(header.cluster_id()), .revision = header.revision()};
}

}  // namespace

Result<Head> ReadHead(Calls& calls, const std::string& table) {
  pb::RangeRequest request = RequestRows(table, "");
  request.set_limit(1);
  request.set_keys_only(true);
  KEEL_ASSIGN_OR_RETURN(const auto reply, calls.Any<pb::RangeResponse>(method::kRange, request,
                                                                       {.is_idempotent = true}));
  return HeadOf(reply.header());
}

Result<Page> PageReader::Read(const std::string& table, const std::string& first) {
  pb::RangeRequest request = RequestRows(table, first);
  request.set_limit(limit_);
  auto reply = calls_.Any<pb::RangeResponse>(method::kRange, request, {.is_idempotent = true});
  if (!reply.ok()) {
    // A page can also be too large for the timeout, so any failure makes the next one smaller.
    const bool may_be_too_large = limit_ > 1 && reply.status().code() == Code::kResourceExhausted;
    limit_ = std::max<int64_t>(1, limit_ / 4);
    return may_be_too_large ? Read(table, first) : reply.status();
  }
  Page page{.head = HeadOf(reply->header())};
  if (reply->kvs().empty()) return page;
  limit_ = FitPage(*reply);
  for (mvccpb::KeyValue& row : *reply->mutable_kvs()) {
    row.mutable_key()->erase(0, table.size() + 1);
    page.rows.push_back(std::move(row));
  }
  if (reply->more()) page.next = page.rows.back().key() + '\0';
  return page;
}

}  // namespace keel::ctl::feed
