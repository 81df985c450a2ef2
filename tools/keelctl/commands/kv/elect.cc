// elect: campaigns in an election with the server's election service, or shows who is elected.
#include <thread>

#include "api/v3electionpb/v3election.pb.h"
#include "client/cpp/core/outcome.h"
#include "tools/keelctl/calls/methods.h"
#include "tools/keelctl/cli/command.h"
#include "tools/keelctl/commands/kv/lock_queue.h"

namespace keel::ctl {
namespace {

constexpr int64_t kElectionTtlSeconds = 60;

// Prints each leader. libkeel's Elections::Observe() does not fit: it returns no headers, which the
// JSON output contains, and the user cannot interrupt it.
ExitCode Observe(CommandContext& context, const std::string& election) {
  int64_t shown_revision = 0;  // a new stream begins with the current leader
  while (true) {
    auto stream = context.calls().Open(method::kObserve);
    if (!stream.ok()) return context.Fail(stream.status());
    v3electionpb::LeaderRequest request;
    request.set_name(election);
    if ((*stream)->Write(request)) (*stream)->CloseWrites();
    v3electionpb::LeaderResponse leader;
    bool heard = false;
    ReadOutcome outcome{};
    while ((outcome = ReadNext(stream->get(), &leader)) == ReadOutcome::kMessage) {
      heard = true;
      if (leader.kv().mod_revision() == shown_revision) continue;
      shown_revision = leader.kv().mod_revision();
      pb::RangeResponse shown;
      *shown.mutable_header() = leader.header();
      *shown.add_kvs() = leader.kv();
      if (const auto code = context.Print(PrintGet(context.style(), shown));
          code != ExitCode::kSuccess) {
        return code;
      }
    }
    if (outcome == ReadOutcome::kInterrupted) return ExitCode::kSuccess;
    const Status status = (*stream)->status();
    if (keel::IsTokenRefusal(status)) {
      // Unlike a stream, a read makes libkeel log in again.
      const Status read = ReadQueue(context, election, 1).status();
      if (!read.ok()) return FailInQueue(context, read, election);
      std::this_thread::sleep_for(kQueuePollInterval);
      continue;
    }
    if (!heard || (!status.ok() && status.code() != Code::kUnavailable)) {
      return status.ok() ? context.Fail(ExitCode::kError, "elect: observer lost")
                         : FailInQueue(context, status, election);
    }
  }
}

ExitCode Campaign(CommandContext& context, const std::string& election,
                  const std::string& proposal) {
  const auto lease = KeepLease(context, kElectionTtlSeconds);
  if (!lease.ok()) return context.Fail(lease.status());
  WarnOfKeyWithoutLease(context, election);
  v3electionpb::CampaignRequest request;
  request.set_name(election);
  request.set_lease(IdOf(*lease));
  request.set_value(proposal);
  const auto elected =
      context.calls().Any<v3electionpb::CampaignResponse>(method::kCampaign, request, kForever);
  if (!elected.ok()) return FailInQueue(context, elected.status(), election);
  const QueueHolder holder(context, *lease, elected->leader().key(), elected->header());
  ExitCode code{};
  if (!ShowKey(context, elected->leader().key(), "elect: lost on init", &code)) return code;
  if (!WaitForInterrupt(holder)) {
    return context.Fail(ExitCode::kError, "elect: " + holder.DescribeLoss());
  }
  v3electionpb::ResignRequest resign;
  *resign.mutable_leader() = elected->leader();
  const auto resigned = context.calls().Any<v3electionpb::ResignResponse>(
      method::kResign, resign, {.uninterruptible = true});
  return resigned.ok() ? ExitCode::kSuccess : context.Fail(resigned.status());
}

ExitCode RunElect(CommandContext& context) {
  const auto& words = context.words();
  const bool listen = context.flags().Switch("listen");
  if (words.empty() || words.size() > 2) {
    return context.Fail(ExitCode::kBadArguments,
                        "elect takes one election name argument and an optional proposal argument");
  }
  if (words.size() == 1 && !listen) {
    return context.Fail(ExitCode::kBadArguments, "no proposal argument but -l not set");
  }
  if (words.size() == 2 && listen) {
    return context.Fail(ExitCode::kBadArguments, "proposal given but -l is set");
  }
  const auto queue = ChooseQueue(context);
  if (!queue.ok()) return context.Fail(queue.status());
  return listen ? Observe(context, *queue) : Campaign(context, *queue, words[1]);
}

constexpr Flag kElectFlags[] = {
    {"listen", 'l', FlagKind::kSwitch, "false", "show the elected leader instead of campaigning"},
    kLibraryLayoutFlag,
};

const Registration kElectCommand(heading::kLeases, 30,
                                 {{"elect", "<election-name> [proposal]",
                                   "Campaigns in an election, or shows who is elected", RunElect,
                                   "", kElectFlags}});

}  // namespace
}  // namespace keel::ctl
