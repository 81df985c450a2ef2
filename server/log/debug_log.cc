#include "server/log/debug_log.h"

#include <string_view>
#include <variant>

#include "server/log/log.h"

namespace keel::server {

namespace {

// The path of an unknown method is not logged, because a client may choose any text for it.
std::string_view PathOfMethod(const net::MethodTable& methods,
                              const net::MethodTable::Method* method) {
  for (const std::string_view path : methods.Paths()) {
    if (methods.Find(path) == method) return path;
  }
  return "unknown";
}

// Logs the message if it belongs to an election.
void LogVote(const raft::Message& message) {
  if (const auto* const request = std::get_if<raft::VoteRequest>(&message.body)) {
    KEEL_LOG(kDebug, "vote_request")
        .Id("from", message.from)
        .Id("to", message.to)
        .Number("term", request->for_term)
        .Bool("pre_vote", request->pre)
        .Number("last_index", request->last.index)
        .Number("last_term", request->last.term);
  } else if (const auto* const reply = std::get_if<raft::VoteReply>(&message.body)) {
    KEEL_LOG(kDebug, "vote_reply")
        .Id("from", message.from)
        .Id("to", message.to)
        .Number("term", reply->for_term)
        .Bool("pre_vote", reply->pre)
        .Bool("granted", reply->granted);
  }
}

}  // namespace

void LogConnections(net::ServerOptions* options) {
  options->on_opened = [](std::string_view address) {
    KEEL_LOG(kDebug, "client_connected").Word("address", address);
  };
  options->on_closed = [](std::string_view address, const Status& why) {
    KEEL_LOG(kDebug, "client_disconnected").Word("address", address).Text("reason", why.ToString());
  };
}

// The message of the error stays out, because it may quote a key or a value.
void LogFailedCalls(const net::MethodTable* methods, net::CallCounts* calls) {
  calls->OnFailure([methods](const net::MethodTable::Method* method, Code code, uint64_t took_us) {
    KEEL_LOG(kDebug, "request_failed")
        .Word("method", PathOfMethod(*methods, method))
        .Word("code", CodeName(code))
        .Number("took_ms", took_us / 1'000);
  });
}

void LogReceivedVotes(const raft::Raft& /*core*/, std::span<const raft::Input> inputs) {
  for (const raft::Input& input : inputs) {
    if (const auto* const message = std::get_if<raft::Message>(&input.event)) LogVote(*message);
  }
}

void StepLog::OnStep(const raft::Raft& core, const raft::Output& out, Revision compacted) {
  if (core.role() != role_ || core.term() != term_) {
    role_ = core.role();
    term_ = core.term();
    KEEL_LOG(kDebug, "role").Word("role", ToString(role_)).Number("term", term_);
  }
  for (const raft::Message& message : out.send_now) LogVote(message);
  for (const raft::Message& message : out.send_after_persist) LogVote(message);
  for (const raft::TransferResult& transfer : out.transfers) {
    KEEL_LOG(kDebug, "leader_transfer")
        .Id("to", transfer.target)
        .Text("outcome", ToString(transfer.outcome));
  }
  for (const raft::SnapshotWanted& wanted : out.snapshots_wanted) {
    KEEL_LOG(kDebug, "snapshot_needed").Id("peer", wanted.peer).Number("index", wanted.at_least);
  }
  if (core.log().base().index != log_base_) {
    log_base_ = core.log().base().index;
    KEEL_LOG(kDebug, "log_trimmed").Number("index", log_base_);
  }
  if (compacted != compacted_) {
    compacted_ = compacted;
    KEEL_LOG(kDebug, "compacted").Number("revision", compacted_);
  }
}

}  // namespace keel::server
