// ttl: shows or renews the TTL of a key.
#include <algorithm>

#include "tools/keelctl/calls/methods.h"
#include "tools/keelctl/calls/transactions.h"
#include "tools/keelctl/cli/command.h"
#include "tools/keelctl/commands/requests.h"
#include "tools/keelctl/output/json.h"
#include "tools/keelctl/text/go_text.h"
#include "tools/keelctl/text/units.h"

namespace keel::ctl {
namespace {

Printed PrintTtl(const Style& style, const api::TxnResponse& reply, const mvccpb::KeyValue& kv) {
  const int64_t remaining_ms = std::max<int64_t>(0, kv.expires_at_ms() - reply.time_ms());
  const auto simple = [&]() -> std::string {
    if (kv.expires_at_ms() == 0) return "none\n";
    const auto seconds = static_cast<uint64_t>((remaining_ms + 500) / 1000);
    return FormatDuration(seconds * 1'000'000'000) + "\n";
  };
  const auto json = [&] {
    JsonObject object;
    object.Raw("header", JsonOf(reply.header()));
    if (kv.expires_at_ms() != 0) {
      object.Number("expires_at_ms", kv.expires_at_ms()).Number("remaining_ms", remaining_ms);
    }
    return object.End() + "\n";
  };
  return Show(style, {.simple = simple, .json = json});
}

ExitCode RunTtl(CommandContext& context) {
  const WordList& words = context.words();
  if (words.empty() || words.size() > 2) {
    return context.Fail(ExitCode::kBadArguments,
                        "ttl needs a key, and takes a new TTL such as 30m");
  }
  if (const Printed format = CheckSimpleOrJson(context.style()); !format.ok()) {
    return context.Print(format);
  }
  api::TxnRequest request;
  const bool renews = words.size() == 2;
  if (renews) {
    const auto ttl_ms = TtlOf(words[1]);
    if (!ttl_ms.ok()) return context.Fail(ExitCode::kBadArguments, ttl_ms.status().message());
    api::PutRequest* put = request.add_success()->mutable_request_put();
    put->set_key(words[0]);
    put->set_ignore_value(true);
    put->set_ttl_ms(*ttl_ms);
  }
  pb::RangeRequest* read = request.add_success()->mutable_request_range();
  read->set_key(words[0]);
  read->set_keys_only(true);
  const auto reply = renews ? SendTxn(context.calls(), request)
                            : context.calls().Any<api::TxnResponse>(method::kKeelTxn, request);
  if (!reply.ok()) return context.Fail(reply.status());
  if (reply->responses().empty() || reply->responses().rbegin()->response_range().kvs().empty()) {
    return context.Fail(ExitCode::kError, "etcdserver: key not found");
  }
  const mvccpb::KeyValue& kv = reply->responses().rbegin()->response_range().kvs(0);
  if (kv.lease() != 0) {
    context.terminal().Note("the key has a lease instead: see keelctl lease timetolive " +
                            Hex(static_cast<uint64_t>(kv.lease())));
  }
  return context.Print(PrintTtl(context.style(), *reply, kv));
}

constexpr std::string_view kTtlDetails =
    "Prints the remaining time, or `none`. If you give a time such as 30m, it replaces the key's\n"
    "TTL or lease. `keelctl put --ignore-value <key>` removes the TTL.\n";

const Registration kTtlCommand(heading::kKeys, 50,
                               {{"ttl", "<key> [new TTL]", "Shows or renews the TTL of a key",
                                 RunTtl, kTtlDetails}});

}  // namespace
}  // namespace keel::ctl
