// The commands put, get, del, add, ttl and compaction.
#include <algorithm>
#include <cstdint>
#include <string>

#include "api/keel/kv.pb.h"
#include "keel/types.h"
#include "tools/keelctl/calls/methods.h"
#include "tools/keelctl/calls/transactions.h"
#include "tools/keelctl/commands/all.h"
#include "tools/keelctl/commands/requests.h"
#include "tools/keelctl/history/moment.h"
#include "tools/keelctl/output/json.h"
#include "tools/keelctl/text/go_text.h"
#include "tools/keelctl/text/units.h"

namespace keel::ctl {
namespace {

Result<pb::PutResponse> SendPut(Calls& calls, const api::PutRequest& put) {
  if (put.ttl_ms() == 0) return calls.Any<pb::PutResponse>(method::kPut, put);
  api::TxnRequest request;
  *request.add_success()->mutable_request_put() = put;
  KEEL_ASSIGN_OR_RETURN(const api::TxnResponse reply, SendTxn(calls, request));
  if (reply.responses_size() != 1) return Internal("the reply to the put is empty");
  pb::PutResponse answer = reply.responses(0).response_put();
  *answer.mutable_header() = reply.header();
  return answer;
}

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

}  // namespace

ExitCode RunPut(CommandContext& context) {
  const auto request = PutRequestOf(context.flags(), context.words(),
                                    [&context] { return context.terminal().ReadAll(); });
  if (!request.ok()) return context.Fail(CodeFor(request.status()), request.status().message());
  const auto answer = SendPut(context.calls(), *request);
  if (!answer.ok()) return context.Fail(answer.status());
  return context.Print(PrintPut(context.style(), *answer));
}

ExitCode RunGet(CommandContext& context) {
  if (context.flags().Switch("tree") || context.flags().IsSet("output")) return RunGetTree(context);
  auto request = RangeRequestOf(context.flags(), context.words());
  if (!request.ok()) return context.Fail(CodeFor(request.status()), request.status().message());
  const bool simple = context.style().format == Format::kSimple;
  if (request->count_only() && simple) {
    return context.Fail(ExitCode::kBadArguments,
                        "--count-only is only for `--write-out=fields` and `--write-out=json`");
  }
  if (context.flags().Switch("print-value-only")) {
    if (!simple) {
      return context.Fail(ExitCode::kBadArguments,
                          "print-value-only is only for `--write-out=simple`");
    }
    context.style().value_only = true;
  }
  const auto revision = FindRevisionAt(context, context.flags().Text("rev"));
  if (!revision.ok()) return context.Fail(revision.status());
  request->set_revision(std::max<int64_t>(0, *revision));
  request->set_skip_count(simple);  // the other formats print the count
  const auto answer = context.calls().Any<pb::RangeResponse>(method::kRange, *request);
  if (!answer.ok()) return context.Fail(answer.status());
  return context.Print(PrintGet(context.style(), *answer));
}

ExitCode RunDelete(CommandContext& context) {
  const auto request = DeleteRequestOf(context.flags(), context.words());
  if (!request.ok()) return context.Fail(CodeFor(request.status()), request.status().message());
  const auto answer = context.calls().Any<pb::DeleteRangeResponse>(method::kDelete, *request);
  if (!answer.ok()) return context.Fail(answer.status());
  return context.Print(PrintDelete(context.style(), *answer));
}

ExitCode RunAdd(CommandContext& context) {
  const auto add = AddRequestOf(context.flags(), context.words());
  if (!add.ok()) return context.Fail(CodeFor(add.status()), add.status().message());
  if (const Printed format = CheckSimpleOrJson(context.style()); !format.ok()) {
    return context.Print(format);
  }
  api::TxnRequest request;
  *request.add_success()->mutable_request_add() = *add;
  const auto reply = SendTxn(context.calls(), request);
  if (client::IsOutcomeUnknown(reply.status())) {
    return context.Fail(ExitCode::kError,
                        DescribeFailure(reply.status()) +
                            "; the number may have been added, so check before you repeat this");
  }
  if (!reply.ok()) return context.Fail(reply.status());
  if (reply->responses_size() != 1) return context.Fail(Internal("the reply to the add is empty"));
  const int64_t value = reply->responses(0).response_add().value();
  const auto json = [&] {
    return JsonObject().Raw("header", JsonOf(reply->header())).Number("value", value).End() + "\n";
  };
  return context.Print(Show(
      context.style(), {.simple = [&] { return std::to_string(value) + "\n"; }, .json = json}));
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

ExitCode RunCompaction(CommandContext& context) {
  if (context.words().size() != 1) {
    return context.Fail(ExitCode::kBadArguments, "compaction command needs 1 argument");
  }
  const auto revision = FindRevisionAt(context, context.words()[0]);
  if (!revision.ok()) return context.Fail(revision.status());
  pb::CompactionRequest request;
  request.set_revision(*revision);
  request.set_physical(context.flags().Switch("physical"));
  const auto answer = context.calls().Any<pb::CompactionResponse>(method::kCompact, request);
  if (!answer.ok()) return context.Fail(answer.status());
  context.Out("compacted revision " + std::to_string(*revision) + "\n");
  return ExitCode::kSuccess;
}

}  // namespace keel::ctl
