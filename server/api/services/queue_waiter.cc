#include "server/api/services/queue_waiter.h"

#include <optional>
#include <utility>

#include "base/numbers.h"
#include "server/api/services/key_search.h"
#include "server/api/translate/errors.h"

namespace keel::server_api {

namespace {

constexpr uint64_t kOwnLeaseTtlS = 60;

kv::Compare CreatedAt(const std::string& key, Revision revision) {
  kv::Compare compare;
  compare.keys.begin = key;
  compare.target = kv::CompareTarget::kCreate;
  compare.number = revision.value();
  return compare;
}

}  // namespace

QueueWaiter::QueueWaiter(PartsPtr parts, const Caller& caller, QueueRequest queue_request,
                         Done done)
    : parts_(std::move(parts)),
      // One call becomes several commands, which cannot share the sequence number of its session.
      caller_(WithoutSession(caller)),
      request_(std::move(queue_request)),
      done_(std::move(done)),
      follower_(parts_->watches, [this] { Poll(); }) {}

void QueueWaiter::Start() {
  Status fits = memory_.TryResize(WaiterBytes(request_.name.size() + request_.value.size()));
  if (!fits.ok()) return std::move(done_)(std::move(fits));
  request_.lease.IsNone() ? Grant() : Join();
}

void QueueWaiter::Grant() {
  request_.lease = kv::LeaseId(parts_->context->GenerateId());
  const kv::LeaseGrantOp grant{.id = request_.lease, .ttl_s = kOwnLeaseTtlS};
  parts_->proposer.Propose({.command = {caller_.origin, grant}},
                           [self = shared_from_this()](const Result<node::Applied>& applied) {
                             if (!applied.ok()) return self->Finish(applied.status());
                             if (!self->given_up_) self->Join();
                           });
}

void QueueWaiter::Join() {
  key_ = PrefixOf(request_.name) + HexNumber(request_.lease.value());
  kv::TxnOp txn;
  txn.compares.push_back(CreatedAt(key_, Revision()));
  kv::PutOp put;
  put.key = key_;
  put.value = request_.value;
  put.lease = request_.lease;
  txn.success.emplace_back(std::move(put));
  kv::RangeRequest get;
  get.keys.begin = key_;
  txn.failure.emplace_back(std::move(get));
  parts_->proposer.Propose({.command = {caller_.origin, std::move(txn)}},
                           [self = shared_from_this()](const Result<node::Applied>& applied) {
                             self->OnJoined(applied);
                           });
}

void QueueWaiter::OnJoined(const Result<node::Applied>& applied) {
  if (!applied.ok()) return Finish(applied.status());
  const auto& txn = std::get<kv::TxnResult>(applied->outcome.answer);
  if (txn.succeeded) {
    revision_ = applied->outcome.revision;
    has_created_key_ = true;
    return given_up_ ? Leave() : Poll();
  }
  // A client with the same lease is already in the queue; this call shares its place.
  const kv::KeyValue& own = std::get<kv::RangeResult>(txn.results.front()).kvs.front();
  revision_ = own.create;
  if (!given_up_) TakeOver(own.value == request_.value);
}

// This is not part of Join(), so that the late request of a cancelled call changes nothing.
void QueueWaiter::TakeOver(bool keeps_value) {
  kv::TxnOp txn;
  txn.compares.push_back(CreatedAt(key_, revision_));
  kv::PutOp put;
  put.key = key_;
  put.ignore_value = keeps_value;
  if (!keeps_value) put.value = request_.value;
  put.lease = request_.lease;
  txn.success.emplace_back(std::move(put));
  parts_->proposer.Propose({.command = {caller_.origin, std::move(txn)}},
                           [self = shared_from_this()](const Result<node::Applied>& applied) {
                             if (!applied.ok()) return self->Finish(applied.status());
                             if (self->given_up_) return;
                             if (std::get<kv::TxnResult>(applied->outcome.answer).succeeded) {
                               return self->Poll();
                             }
                             // The cleanup of the earlier call has come first.
                             self->Join();
                           });
}

// Looks for the newest key that is older than this client's key. Its owner is directly ahead of
// this client in the queue.
void QueueWaiter::Poll() {
  auto make_request = [self = shared_from_this()]() -> std::optional<kv::RangeRequest> {
    if (self->given_up_) return std::nullopt;
    kv::RangeRequest request{.keys = kv::PrefixRange(PrefixOf(self->request_.name)), .limit = 1};
    request.sort_order = kv::SortOrder::kDescend;
    request.sort_target = kv::SortTarget::kCreate;
    request.max_create = self->revision_.Prev();
    request.keys_only = true;
    return request;
  };
  FindFirstKey(
      parts_, caller_, std::move(make_request),
      [self = shared_from_this()](const Result<FirstKey>& found) mutable {
        ClientThread& client_thread = self->parts_->context->client_thread();
        const auto fail = [&](const Status& why) {
          client_thread.Post([self = std::move(self), why] {
            if (!self->given_up_) self->Finish(why);
          });
        };
        if (!found.ok()) return fail(found.status());
        const Revision at = found->view->revision();
        const auto own = found->view->Get(self->key_, at, false);
        if (!own.ok()) return fail(ReadFailure(own.status()));
        const bool has_key = own->has_value() && (*own)->create == self->revision_;
        client_thread.Post([self = std::move(self),
                            before = found->kv.has_value() ? found->kv->key : "", at, has_key] {
          if (!self->given_up_) self->OnPreviousKey(before, at, has_key);
        });
      });
}

void QueueWaiter::OnPreviousKey(const std::string& before, Revision at, bool has_key) {
  if (!before.empty()) {
    kv::WatchRequest request{.keys = {.begin = before}, .start = at.Next()};
    request.without_puts = true;
    return follower_.Await(request);
  }
  if (!has_key) return Finish(StatusOf(request_.expired));
  Finish(Turn{.key = key_, .revision = revision_, .lease = request_.lease, .now = at});
}

void QueueWaiter::Finish(Result<Turn> result) {
  follower_.Stop();
  if (!result.ok()) Leave();
  if (!result.ok()) result = AsEtcdClientError(result.status());
  if (done_) std::move(done_)(std::move(result));
}

void QueueWaiter::GiveUp() {
  if (given_up_ || !done_) return;
  given_up_ = true;
  done_ = Done();
  follower_.Stop();
  Leave();
}

// Deletes the key if this call has created it and no other call has taken it over.
void QueueWaiter::Leave() {
  if (!has_created_key_) return;
  kv::Compare is_unchanged = CreatedAt(key_, revision_);
  is_unchanged.target = kv::CompareTarget::kMod;
  kv::TxnOp txn;
  txn.compares.push_back(std::move(is_unchanged));
  kv::DeleteRangeOp remove;
  remove.keys.begin = key_;
  txn.success.emplace_back(std::move(remove));
  // Delete the key as the cluster, because the user may have lost write permission since it joined
  // the queue.
  parts_->proposer.Propose(
      {.command = {kv::Origin::OfCluster(), std::move(txn)}, .essential = true},
      [](const Result<node::Applied>&) {});
}

}  // namespace keel::server_api
