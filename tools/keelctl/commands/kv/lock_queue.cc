#include "tools/keelctl/commands/kv/lock_queue.h"

#include <thread>

#include "client/cpp/core/lock_queue.h"
#include "tools/keelctl/calls/interrupt.h"
#include "tools/keelctl/calls/methods.h"

namespace keel::ctl {

Result<keel::Lease> KeepLease(CommandContext& context, int64_t ttl_seconds) {
  pb::LeaseGrantRequest request;
  request.set_ttl(ttl_seconds);
  const auto granted = context.calls().Any<pb::LeaseGrantResponse>(method::kLeaseGrant, request);
  if (!granted.ok()) return granted.status();
  return keel::Lease::Keep(context.calls().client(),
                           keel::LeaseId(static_cast<uint64_t>(granted->id())),
                           {.ttl = keel::Seconds(granted->ttl()), .revokes = true});
}

Result<pb::RangeResponse> ReadQueue(CommandContext& context, const std::string& queue,
                                    int64_t limit) {
  pb::RangeRequest read;
  read.set_key(queue + "/");
  read.set_range_end(PrefixEnd(read.key()));
  read.set_limit(limit);
  read.set_skip_count(true);
  read.set_keys_only(true);
  return context.calls().Any<pb::RangeResponse>(method::kRange, read);
}

Result<std::string> ChooseQueue(CommandContext& context) {
  const std::string& name = context.words()[0];
  if (context.flags().IsSet("library-layout")) {
    return keel::QueueName(name, !context.flags().Switch("library-layout"));
  }
  const auto other = ReadQueue(context, keel::QueueName(name, /*etcd_locks=*/false), 1);
  if (other.status().code() == Code::kPermissionDenied) return name;
  if (!other.ok()) return other.status();
  if (other->kvs().empty()) return name;
  return FailedPrecondition("a client of Keel's libraries uses the name " + Quote(name) +
                            ", with different keys than etcdctl's: pass --library-layout to share "
                            "the name with that client, or --library-layout=false to ignore it");
}

void WarnOfKeyWithoutLease(CommandContext& context, const std::string& queue) {
  constexpr int64_t kInspectedQueueKeysMax = 1'000;
  const auto ahead = ReadQueue(context, queue, kInspectedQueueKeysMax);
  if (!ahead.ok()) return;
  for (const auto& kv : ahead->kvs()) {
    if (kv.lease() != 0) continue;
    context.terminal().Note("Waiting until the key " + Quote(kv.key()) +
                            " is deleted. It has no lease: if it is data, choose another name.");
    return;
  }
}

ExitCode FailInQueue(CommandContext& context, const Status& status, const std::string& queue) {
  if (!context.flags().Switch("library-layout")) return context.Fail(status);
  return context.Fail(keel::ExplainQueueDenial(status, queue));
}

bool ShowKey(CommandContext& context, const std::string& key, std::string_view lost,
             ExitCode* code) {
  pb::RangeRequest read;
  read.set_key(key);
  const auto answer = context.calls().Any<pb::RangeResponse>(method::kRange, read);
  if (!answer.ok()) {
    *code = context.Fail(answer.status());
    return false;
  }
  if (answer->kvs().empty()) {
    *code = context.Fail(ExitCode::kError, lost);
    return false;
  }
  *code = context.Print(PrintGet(context.style(), *answer));
  return *code == ExitCode::kSuccess;
}

bool WaitForInterrupt(const QueueHolder& holder) {
  while (!interrupt::StopRequested()) {
    if (!holder.alive()) return false;
    std::this_thread::sleep_for(kQueuePollInterval);
  }
  return true;
}

}  // namespace keel::ctl
