// make-mirror: copies all keys under a prefix to the destination and then follows every change. The
// changes of one revision are written in one transaction, unless it is too large for the server.
//
// Keys that were deleted while no mirror ran are still in the destination. They look like keys that
// somebody else has put there, so they are removed only with --delete.
//
// Once both sides have answered, the mirror waits for members that restart. When the source has
// compacted changes that were not copied yet, or was restored, it copies all keys again, and
// removes the keys that it has copied before and that are gone.
//
// Each cluster keeps its own tables and indexes, so the mirror ignores their keys on both sides. It
// neither lowers nor deletes the counter of a table.
#include <algorithm>
#include <chrono>
#include <optional>
#include <string>
#include <unordered_set>
#include <utility>

#include "api/keel/kv.pb.h"
#include "base/schema_prefix.h"
#include "keel/types.h"
#include "keel/watch.h"
#include "tools/keelctl/calls/bulk_writer.h"
#include "tools/keelctl/calls/interrupt.h"
#include "tools/keelctl/calls/methods.h"
#include "tools/keelctl/calls/table_counter.h"
#include "tools/keelctl/calls/transactions.h"
#include "tools/keelctl/commands/all.h"
#include "tools/keelctl/commands/requests.h"
#include "tools/keelctl/commands/walk.h"
#include "tools/keelctl/text/go_text.h"

namespace keel::ctl {
namespace {

constexpr int64_t kPageKeys = 1000;
// The number of operations that a server accepts in one transaction by default.
constexpr int kMirrorOpsMax = 128;
constexpr size_t kCopyBytesMax = size_t{1} << 20;
constexpr std::chrono::seconds kBetweenTotals(30);
constexpr std::chrono::milliseconds kMirrorPollInterval(50);
constexpr std::chrono::milliseconds kMirrorRetryDelayMin(100);
constexpr std::chrono::milliseconds kMirrorRetryDelayMax(5'000);

// Whether the same request may succeed later: a member restarts, has no leader yet, or has
// forgotten the token of this client.
bool MayPass(const Status& status) {
  return status.code() == Code::kUnavailable || status.code() == Code::kDeadlineExceeded ||
         status.code() == Code::kUnauthenticated;
}

// The source or the destination. Repeats requests that failed, and waits between them.
class Side {
 public:
  Side(Terminal* terminal, Calls* calls, std::string name)
      : terminal_(*terminal), calls_(*calls), name_(std::move(name)) {}

  // Waits before the request is repeated, longer each time. Returns false if the request should not
  // be repeated: that cannot help, the user has interrupted, or this side has never answered,
  // perhaps because its address is wrong.
  bool WaitToRetry(const Status& failure) {
    if (!has_answered_ || !MayPass(failure) || interrupt::StopRequested()) return false;
    if (delay_ == delay_.zero()) {
      terminal_.Note("the " + name_ + " does not answer (" + DescribeFailure(failure) +
                     "): trying again until it does");
    }
    delay_ = std::clamp(2 * delay_, kMirrorRetryDelayMin, kMirrorRetryDelayMax);
    interrupt::SleepUntil(std::chrono::steady_clock::now() + delay_);
    return !interrupt::StopRequested();
  }
  void OnAnswer() {
    has_answered_ = true;
    delay_ = delay_.zero();
  }

  // Repeats the request until it is answered. Only for requests that may be executed twice.
  template <class Answer>
  Result<Answer> Call(std::string_view method, const Calls::Message& request) {
    while (true) {
      auto answer = calls_.Any<Answer>(method, request);
      if (answer.ok()) OnAnswer();
      if (answer.ok() || !WaitToRetry(answer.status())) return answer;
    }
  }

 private:
  Terminal& terminal_;
  Calls& calls_;
  const std::string name_;
  bool has_answered_ = false;
  std::chrono::milliseconds delay_{0};  // the wait before the last retry; 0 after a reply
};

bool IsServerKey(const mvccpb::KeyValue& kv) { return kv.key().starts_with(kTablesPrefix); }

// Reads the keys under a prefix in order, without their values.
class KeyCursor {
 public:
  KeyCursor(Side* side, const std::string& prefix) : side_(*side) {
    request_.set_key(prefix.empty() ? std::string(1, '\0') : prefix);
    request_.set_range_end(PrefixEnd(prefix));
    request_.set_limit(kPageKeys);
    request_.set_skip_count(true);
    request_.set_keys_only(true);
  }

  // Returns the current key, or null after the last one.
  Result<const std::string*> Peek() {
    while (next_ == page_.kvs_size() && has_more_) {
      auto page = side_.Call<pb::RangeResponse>(method::kRange, request_);
      if (!page.ok()) return page.status();
      page_ = std::move(*page);
      next_ = 0;
      has_more_ = page_.more() && !page_.kvs().empty();
      if (has_more_) request_.set_key(page_.kvs().rbegin()->key() + std::string(1, '\0'));
      auto& kvs = *page_.mutable_kvs();
      kvs.erase(std::remove_if(kvs.begin(), kvs.end(), IsServerKey), kvs.end());
    }
    return next_ == page_.kvs_size() ? nullptr : &page_.kvs(next_).key();
  }
  void Pass() { ++next_; }

 private:
  Side& side_;
  pb::RangeRequest request_;
  pb::RangeResponse page_;
  int next_ = 0;
  bool has_more_ = true;
};

class Mirror {
 public:
  struct Options {
    std::string prefix;
    std::string to_prefix;
    bool deletes = false;  // also delete keys that only the destination has
  };
  Mirror(CommandContext* context, Calls* to, Options options)
      : context_(*context),
        from_(&context->terminal(), &context->calls(), "source"),
        to_(&context->terminal(), to, "destination"),
        options_(std::move(options)) {}

  // Returns only by failure or interruption.
  Status Run() {
    while (true) {
      const auto revision = CopyAll();
      Status status = revision.ok() ? Follow(*revision) : revision.status();
      if (interrupt::StopRequested()) return Cancelled("interrupted");
      has_new_source_ = client::ErrorKindOf(status) == client::ErrorKind::kClusterChanged;
      if (has_new_source_) {
        context_.terminal().Note("the source is another cluster now: copying all keys again");
        continue;
      }
      if (!IsCompacted(status.message())) return status;
      context_.terminal().Note(
          "the source has compacted changes that were not copied yet: copying all keys again");
    }
  }

 private:
  // Copies all keys at one revision, and returns that revision.
  Result<int64_t> CopyAll() {
    while (true) {
      KeyCursor there(&to_, options_.to_prefix);
      ops_.Clear();
      batch_bytes_ = 0;
      surplus_ = 0;
      gone_.merge(copied_);
      Status status;
      uint64_t keys = 0;
      const auto copied = WalkPrefix(
          context_.calls(), {.prefix = options_.prefix}, [this](uint64_t) { from_.OnAnswer(); },
          [&](const mvccpb::KeyValue& kv) {
            if (IsServerKey(kv)) return true;
            ++keys;
            const std::string key = Renamed(kv.key());
            status = PassUntil(&there, &key);
            if (status.ok() && batch_bytes_ + kv.value().size() > kCopyBytesMax) status = Commit();
            if (status.ok()) status = AddPut(kv.key(), kv.value(), kv.expires_at_ms());
            ShowTotal();
            return status.ok();
          });
      KEEL_RETURN_IF_ERROR(status);
      if (copied.ok()) {
        KEEL_RETURN_IF_ERROR(FinishCopy(keys, &there));
        return copied->revision;
      }
      if (!from_.WaitToRetry(copied.status())) return copied.status();
    }
  }

  // Removes the keys of the destination that follow the last key of the source, and the copied keys
  // that the source does not have any more.
  Status FinishCopy(uint64_t keys, KeyCursor* there) {
    if (has_new_source_ && keys == 0 && !gone_.empty()) {
      return FailedPrecondition("the new source has no key under " + Quote(options_.prefix) +
                                ", so the destination may have the only copy: restore the source, "
                                "and start the mirror again; nothing was deleted");
    }
    if (options_.deletes && keys == 0 && !is_complete_) {
      const auto rest = there->Peek();
      if (!rest.ok()) return rest.status();
      if (*rest != nullptr) {
        return FailedPrecondition("the source has no key under " + Quote(options_.prefix) +
                                  ", so --delete would delete all keys that the destination has "
                                  "there: check --prefix and --endpoints; nothing was changed");
      }
    }
    KEEL_RETURN_IF_ERROR(PassUntil(there, nullptr));
    for (const std::string& key : gone_) KEEL_RETURN_IF_ERROR(AddDeletion(key));
    KEEL_RETURN_IF_ERROR(Commit());
    gone_.clear();
    if (!std::exchange(is_complete_, true) && surplus_ > 0) {
      context_.terminal().Note("the destination has " + std::to_string(surplus_) +
                               " keys that the source does not have, " + Quote(first_surplus_) +
                               " first: --delete removes them");
    }
    return {};
  }

  // Copies every change after `revision`. Returns only by failure or interruption, or when the
  // source has compacted the next change or was restored.
  Status Follow(int64_t revision) {
    std::optional<client::Watcher> watcher;
    Revision next(static_cast<uint64_t>(revision) + 1);
    uint64_t cluster_id = 0;
    while (true) {
      ShowTotal();
      if (interrupt::StopRequested()) return Cancelled("interrupted");
      if (!watcher) {
        // This call also logs in.
        const auto status = from_.Call<pb::StatusResponse>(method::kStatus, pb::StatusRequest());
        if (!status.ok()) return status.status();
        if (cluster_id == 0) cluster_id = status->header().cluster_id();
        watcher.emplace(&context_.calls().client(),
                        client::WatchRequest{.range = client::KeyRange::Prefix(options_.prefix),
                                             .start = next,
                                             .cluster_id = cluster_id});
      }
      const auto batch = watcher->NextFor(kMirrorPollInterval);
      if (!watcher->compact_revision().IsNone()) {
        return OutOfRange("etcdserver: mvcc: required revision has been compacted");
      }
      if (!batch.ok()) {
        // The watcher itself waits for members that restart, but it cannot log in again.
        if (!from_.WaitToRetry(batch.status())) return batch.status();
        next = watcher->next_revision();
        watcher.reset();
      } else if (batch->has_value()) {
        from_.OnAnswer();
        KEEL_RETURN_IF_ERROR(Apply(**batch));
      }
    }
  }

  [[nodiscard]] std::string Renamed(const std::string& key) const {
    return options_.to_prefix + key.substr(options_.prefix.size());
  }

  Status Apply(const client::WatchBatch& batch) {
    Revision last;
    for (const client::Event& event : batch.events) {
      if (event.kv.key.starts_with(kTablesPrefix)) continue;
      if (!last.IsNone() && event.kv.mod_revision > last) KEEL_RETURN_IF_ERROR(Commit());
      last = event.kv.mod_revision;
      KEEL_RETURN_IF_ERROR(
          event.kind == client::Event::Kind::kPut
              ? AddPut(event.kv.key, event.kv.value, static_cast<int64_t>(event.kv.expires_at_ms))
              : AddDeletion(Renamed(event.kv.key)));
    }
    return Commit();
  }

  // Moves past the destination's keys up to and including `key`, or past all if it is null. The
  // keys before `key` are not in the source.
  Status PassUntil(KeyCursor* destination, const std::string* key) {
    while (may_compare_) {
      const auto found = destination->Peek();
      if (found.status().code() == Code::kPermissionDenied && !options_.deletes) {
        may_compare_ = false;
        context_.terminal().Note(
            "this user may not read the destination, so keys that exist only there are not "
            "reported");
        return {};
      }
      if (!found.ok()) return found.status();
      if (*found == nullptr || (key != nullptr && **found > *key)) return {};
      const std::string passed = **found;
      destination->Pass();
      if (key != nullptr && passed == *key) return {};
      if (options_.deletes) {
        KEEL_RETURN_IF_ERROR(AddDeletion(passed));
      } else if (surplus_++ == 0) {
        first_surplus_ = passed;
      }
    }
    return {};
  }

  Status AddPut(const std::string& key, const std::string& value, int64_t expires_at_ms) {
    const auto lowers = LowersTableCounter(Renamed(key), value, [this](const auto& request) {
      return to_.Call<pb::RangeResponse>(method::kRange, request);
    });
    if (!lowers.ok() || *lowers) return lowers.status();
    if (ops_.success_size() == kMirrorOpsMax) KEEL_RETURN_IF_ERROR(Commit());
    api::PutRequest* put = ops_.add_success()->mutable_request_put();
    put->set_key(Renamed(key));
    put->set_value(value);
    if (keeps_deadlines_) put->set_expires_at_ms(expires_at_ms);
    batch_bytes_ += value.size();
    if (!options_.deletes) {
      gone_.erase(put->key());
      copied_.insert(put->key());
    }
    return {};
  }
  Status AddDeletion(const std::string& key) {
    if (key.starts_with(kCountersPrefix)) return {};
    if (ops_.success_size() == kMirrorOpsMax) KEEL_RETURN_IF_ERROR(Commit());
    ops_.add_success()->mutable_request_delete_range()->set_key(key);
    copied_.erase(key);
    return {};
  }

  Status Commit() {
    api::TxnRequest request;
    request.Swap(&ops_);
    batch_bytes_ = 0;
    return request.success().empty() ? Status() : Send(request);
  }
  // Sends a transaction. If it is too large for the destination, sends it in two halves.
  Status Send(const api::TxnRequest& request) {
    const std::string_view path = TxnMethodFor(request);
    const auto answer = to_.Call<api::TxnResponse>(path, request);
    if (path == method::kKeelTxn && answer.status().code() == Code::kUnimplemented) {
      return SendWithoutDeadlines(request);
    }
    if (answer.ok()) total_ += request.success_size();
    if (!client::IsTooLarge(answer.status())) return answer.status();
    KEEL_ASSIGN_OR_RETURN(const auto halves, SplitTooLarge(request, answer.status()));
    for (const api::TxnRequest& half : halves) KEEL_RETURN_IF_ERROR(Send(half));
    return {};
  }
  Status SendWithoutDeadlines(api::TxnRequest request) {
    if (std::exchange(keeps_deadlines_, false)) {
      context_.terminal().Note(
          "the destination is etcd, which has no keys with a TTL: such keys expire there only "
          "while this mirror runs");
    }
    for (api::RequestOp& op : *request.mutable_success()) {
      if (op.has_request_put()) op.mutable_request_put()->clear_expires_at_ms();
    }
    return Send(request);
  }

  void ShowTotal() {
    const auto now = std::chrono::steady_clock::now();
    if (now - shown_ < kBetweenTotals) return;
    shown_ = now;
    context_.Out(std::to_string(total_) + "\n");
  }

  CommandContext& context_;
  Side from_;
  Side to_;
  const Options options_;
  api::TxnRequest ops_;
  bool keeps_deadlines_ = true;  // until the destination turns out to be etcd
  size_t batch_bytes_ = 0;       // size of the values in ops_
  bool may_compare_ = true;      // the user may read the destination
  uint64_t surplus_ = 0;         // number of keys that only the destination has
  std::string first_surplus_;
  bool has_new_source_ = false;  // the running copy follows a change of the source's cluster id
  bool is_complete_ = false;     // all keys were copied once
  // Without --delete: the destination's keys that this mirror has put there, and those among them
  // that a new copy has not found in the source yet.
  std::unordered_set<std::string> copied_;
  std::unordered_set<std::string> gone_;
  int64_t total_ = 0;
  std::chrono::steady_clock::time_point shown_ = std::chrono::steady_clock::now();
};

}  // namespace

ExitCode RunMakeMirror(CommandContext& context) {
  const FlagValues& flags = context.flags();
  if (context.words().size() != 1) {
    return context.Fail(ExitCode::kBadArguments, "make-mirror takes one destination argument");
  }
  const std::string& to_prefix = flags.Text("dest-prefix");
  const bool no_prefix = flags.Switch("no-dest-prefix");
  if (no_prefix && !to_prefix.empty()) {
    return context.Fail(
        ExitCode::kBadArguments,
        "`--dest-prefix` and `--no-dest-prefix` cannot be set at the same time, choose one");
  }
  CallsOptions to = context.settings().calls;
  to.endpoints = {context.words()[0]};
  to.tls.reset();
  if (!flags.Text("dest-cacert").empty() || !flags.Text("dest-cert").empty() ||
      !flags.Switch("dest-insecure-transport")) {
    to.tls = {.certificate_file = flags.Text("dest-cert"),
              .key_file = flags.Text("dest-key"),
              .trusted_ca_file = flags.Text("dest-cacert")};
  }
  to.user = flags.Text("dest-user");
  to.password = flags.Text("dest-password");
  if (const size_t colon = to.user.find(':'); to.password.empty() && colon != std::string::npos) {
    to.password = to.user.substr(colon + 1);
    to.user.resize(colon);
  }
  Calls destination(to);
  const std::string& prefix = flags.Text("prefix");
  const bool deletes = flags.Switch("delete");
  if (deletes && no_prefix && !prefix.empty()) {
    return context.Fail(ExitCode::kBadArguments,
                        "`--delete` with `--no-dest-prefix` would remove all other keys of the "
                        "destination: give a --dest-prefix");
  }
  Mirror mirror(&context, &destination,
                {.prefix = prefix,
                 .to_prefix = no_prefix           ? ""
                              : to_prefix.empty() ? prefix
                                                  : to_prefix,
                 .deletes = deletes});
  return context.Fail(mirror.Run());
}

}  // namespace keel::ctl
