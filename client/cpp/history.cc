#include "keel/history.h"

#include <algorithm>
#include <deque>
#include <iterator>
#include <map>
#include <set>
#include <string_view>

#include "api/keel/history.pb.h"
#include "base/table_prefixes.h"
#include "base/timestamp.h"
#include "client/cpp/core/convert.h"
#include "client/cpp/core/view_call.h"
#include "keel/pages.h"
#include "net/io/system_clock.h"

namespace keel {

namespace {

constexpr Method kListChanges{
    .path = "/keel.api.History/Changes", .retry = Retry::kRead, .length = Length::kLong};
constexpr Method kRevisionAt{.path = "/keel.api.History/RevisionAt", .retry = Retry::kRead};
constexpr Method kKeepHistory{.path = "/keel.api.History/Keep", .retry = Retry::kOnce};
constexpr Method kListKept{.path = "/keel.api.History/ListKept", .retry = Retry::kRead};
constexpr uint64_t kDiffPageKeys = 1'000;

template <class Answer>
Done<Result<Answer>> ExplainUnimplemented(Done<Result<Answer>> done) {
  return [done = std::move(done)](Result<Answer> answer) mutable {
    if (answer.status().code() != Code::kUnimplemented) return done(std::move(answer));
    done(Unimplemented("times and lists of changes need Keel: this server is etcd"));
  };
}

Origin ToOrigin(const api::HistoryStart& start) {
  return {.revision = ToRevision(start.revision()),
          .time_ms = static_cast<uint64_t>(start.time_ms())};
}

KeyValue ToVersion(const std::string& key, api::KeyVersion* from) {
  return {.key = key,
          .value = std::move(*from->mutable_value()),
          .create_revision = ToRevision(from->create_revision()),
          .mod_revision = ToRevision(from->mod_revision()),
          .version = static_cast<uint64_t>(from->version()),
          .lease = LeaseId(static_cast<uint64_t>(from->lease())),
          .expires_at_ms = static_cast<uint64_t>(from->expires_at_ms())};
}

void RemovePrefix(std::string_view prefix, Change* change) {
  change->key.erase(0, prefix.size());
  if (change->before.has_value()) change->before->key = change->key;
  if (change->after.has_value()) change->after->key = change->key;
}

HistoryPage ToPage(std::string_view prefix, api::ChangesResponse* from) {
  HistoryPage page{.header = ToHeader(from->header()),
                   .next_page_token = from->next_page_token(),
                   .start = ToOrigin(from->start())};
  for (api::KeyChange& found : *from->mutable_changes()) {
    Change change{.key = found.key()};
    if (found.has_before()) change.before = ToVersion(change.key, found.mutable_before());
    if (found.has_after()) change.after = ToVersion(change.key, found.mutable_after());
    RemovePrefix(prefix, &change);
    page.entries.push_back({.origin = {.revision = ToRevision(found.revision()),
                                       .time_ms = static_cast<uint64_t>(found.time_ms()),
                                       .user = found.user(),
                                       .note = found.note()},
                            .change = std::move(change)});
  }
  return page;
}

}  // namespace

// Reads the keys of a range at one revision in their order: from the cluster, or from the archive
// once the cluster has compacted that revision.
class History::StateReader {
 public:
  StateReader(const History* history, const KeyRange& range, Revision at)
      : history_(history),
        unread_(range),
        at_(at),
        pages_(history->MakeKv().List({range, {.revision = at}}, kDiffPageKeys)) {}

  // Afterwards the reader has keys, unless the range has ended.
  Status Fill() {
    if (!keys_.empty() || is_complete_) return {};
    Result<std::vector<KeyValue>> page = pages_.Next();
    if (page.status().code() == Code::kOutOfRange) return ReadArchive();
    KEEL_RETURN_IF_ERROR(page.status());
    std::ranges::move(*page, std::back_inserter(keys_));
    is_complete_ = keys_.empty() || unread_.IsOne();
    if (!is_complete_) unread_.begin = keys_.back().key + '\0';
    return history_->ReportRead(keys_.size());
  }
  [[nodiscard]] bool empty() const { return keys_.empty(); }
  // Lowers *last to the last key that was read, if more keys may follow.
  void Limit(std::optional<std::string>* last) const {
    if (!is_complete_ && (!last->has_value() || keys_.back().key < **last))
      *last = keys_.back().key;
  }
  std::vector<KeyValue> TakeUpTo(const std::optional<std::string>& last) {
    std::vector<KeyValue> taken;
    for (; !keys_.empty() && (!last.has_value() || keys_.front().key <= *last); keys_.pop_front()) {
      taken.push_back(std::move(keys_.front()));
    }
    return taken;
  }

 private:
  Status ReadArchive() {
    Archive* const archive = history_->options_.archive;
    if (archive == nullptr) {
      return OutOfRange("revision " + std::to_string(at_.value()) + " is before the kept history");
    }
    const std::string& prefix = history_->view_.prefix;
    KEEL_ASSIGN_OR_RETURN(std::vector<KeyValue> keys,
                          archive->Read(WithPrefix(prefix, unread_), at_));
    for (KeyValue& kv : keys) kv.key.erase(0, prefix.size());
    std::ranges::move(keys, std::back_inserter(keys_));
    is_complete_ = true;
    return {};
  }

  const History* const history_;
  KeyRange unread_;
  const Revision at_;
  Pages pages_;
  std::deque<KeyValue> keys_;
  bool is_complete_ = false;
};

Operation History::StartListChanges(HistoryRequest request, Done<Result<HistoryPage>> done) const {
  KeyRange range = WithPrefix(view_.prefix, request.range);
  api::ChangesRequest message;
  message.set_key(std::move(range.begin));
  message.set_range_end(std::move(range.end));
  message.set_min_revision(static_cast<int64_t>(request.revision_min.value()));
  message.set_max_revision(static_cast<int64_t>(request.revision_max.value()));
  message.set_limit(static_cast<int64_t>(request.page_size));
  message.set_keys_only(request.keys_only);
  message.set_page_token(std::move(request.page_token));
  return StartCall<api::ChangesResponse>(view_, kListChanges, Route::Of(ReadMode::kLinearizable),
                                         message, ExplainUnimplemented(std::move(done)),
                                         [prefix = view_.prefix](api::ChangesResponse* response) {
                                           return Result<HistoryPage>(ToPage(prefix, response));
                                         });
}

Operation History::StartFindRevision(FindRevisionRequest request,
                                     Done<Result<FindRevisionResult>> done) const {
  api::RevisionAtRequest message;
  message.set_time_ms(static_cast<int64_t>(std::min<uint64_t>(request.time_ms, INT64_MAX)));
  message.set_caller_time_ms(net::SystemClock().WallMs());
  if (request.range.has_value()) {
    KeyRange range = WithPrefix(view_.prefix, *request.range);
    message.set_key(std::move(range.begin));
    message.set_range_end(std::move(range.end));
  }
  return StartCall<api::RevisionAtResponse>(view_, kRevisionAt, Route::Of(ReadMode::kLinearizable),
                                            message, ExplainUnimplemented(std::move(done)),
                                            [](api::RevisionAtResponse* response) {
                                              return Result<FindRevisionResult>(FindRevisionResult{
                                                  .header = ToHeader(response->header()),
                                                  .revision = ToRevision(response->revision()),
                                                  .start = ToOrigin(response->start())});
                                            });
}

Operation History::StartKeep(KeepRequest request, Done<Result<Header>> done) const {
  api::KeepRequest message;
  message.set_prefix(view_.prefix + request.prefix);
  message.set_for_ms(request.age.count());
  message.set_versions(static_cast<int64_t>(std::min<uint64_t>(request.versions, INT64_MAX)));
  return StartCall<api::KeepResponse>(
      view_, kKeepHistory, Route::Of(ReadMode::kLinearizable), message,
      ExplainUnimplemented(std::move(done)),
      [](api::KeepResponse* response) { return Result<Header>(ToHeader(response->header())); });
}

Operation History::StartListKept(ListKeptRequest /*request*/,
                                 Done<Result<std::vector<KeptPrefix>>> done) const {
  return StartCall<api::ListKeptResponse>(
      view_, kListKept, Route::Of(ReadMode::kLinearizable), api::ListKeptRequest(),
      ExplainUnimplemented(std::move(done)),
      [prefix = view_.prefix](api::ListKeptResponse* response) {
        std::vector<KeptPrefix> all;
        for (const api::KeptPrefix& kept : response->prefixes()) {
          if (!kept.prefix().starts_with(prefix)) continue;
          all.push_back({.limits = {.prefix = kept.prefix().substr(prefix.size()),
                                    .age = Milliseconds(kept.for_ms()),
                                    .versions = static_cast<uint64_t>(kept.versions())},
                         .start = ToOrigin(kept.start())});
        }
        return Result<std::vector<KeptPrefix>>(std::move(all));
      });
}

// A member that lags would refuse a revision that another member has returned.
Kv History::MakeKv() const { return Kv(view_).WithReadMode(ReadMode::kLinearizable); }

Status History::ReportRead(size_t count) const {
  return !options_.on_read || options_.on_read(count) ? Status() : Cancelled("interrupted");
}

// The cluster also checks here that the user may read the range, which an archive cannot do.
Result<Revision> History::ReadCurrentRevision(const KeyRange& range) const {
  KEEL_ASSIGN_OR_RETURN(const GetResult got, MakeKv().Get(range, {.count_only = true}));
  return got.header.revision;
}

Result<Revision> History::Resolve(const Moment& moment,
                                  const std::optional<KeyRange>& range) const {
  if (!moment.revision.IsNone()) return moment.revision;
  KEEL_ASSIGN_OR_RETURN(const FindRevisionResult found,
                        FindRevision({moment.time_ms.value_or(UINT64_MAX), range}));
  if (!moment.time_ms.has_value()) return found.header.revision;
  if (!found.revision.IsNone()) return found.revision;
  if (options_.archive != nullptr) return options_.archive->FindRevision(*moment.time_ms);
  return OutOfRange(FormatTimestamp(*moment.time_ms) + " is before the kept history");
}

Result<Revision> History::ResolveBefore(const Moment& moment, const KeyRange& range,
                                        Revision now) const {
  if (moment.revision > now) {
    return InvalidArgument("revision " + std::to_string(moment.revision.value()) +
                           " does not exist yet: the newest one is " + std::to_string(now.value()));
  }
  if (moment.revision.IsNone() && !moment.time_ms.has_value()) return now;
  KEEL_ASSIGN_OR_RETURN(const Revision revision, Resolve(moment, range));
  return std::min(revision, now);
}

Result<Origin> History::VisitChanges(HistoryRequest request, const Archive::Visitor& visit) const {
  if (!visit) return InvalidArgument("VisitChanges() needs a function that takes the changes");
  Origin start;
  // A compaction may cut a revision of which some changes were visited.
  Revision last_revision;
  std::set<std::string> last_keys;
  do {
    KEEL_ASSIGN_OR_RETURN(HistoryPage page, ListChanges(request));
    KEEL_RETURN_IF_ERROR(ReportRead(page.entries.size()));
    start = page.start;
    for (HistoryEntry& entry : page.entries) {
      if (entry.origin.revision != last_revision) last_keys.clear();
      last_revision = entry.origin.revision;
      if (options_.archive != nullptr) last_keys.insert(entry.change.key);
      if (!visit(std::move(entry))) return start;
    }
    request.page_token = std::move(page.next_page_token);
  } while (!request.page_token.empty());
  for (const Revision bound : {start.revision, last_revision}) {
    if (request.revision_max.IsNone() || (!bound.IsNone() && bound < request.revision_max)) {
      request.revision_max = bound;
    }
  }
  const bool has_older = request.revision_max >= std::max(request.revision_min, Revision(2));
  if (options_.archive == nullptr || !has_older) return start;
  request.range = WithPrefix(view_.prefix, request.range);
  return options_.archive->VisitChanges(request, [&](HistoryEntry entry) {
    RemovePrefix(view_.prefix, &entry.change);
    if (entry.origin.revision == last_revision && last_keys.contains(entry.change.key)) return true;
    return visit(std::move(entry));
  });
}

Result<std::vector<Change>> History::DiffRevisions(const KeyRange& range, Revision from,
                                                   Revision to) const {
  Result<std::vector<Change>> changes = DiffStates(range, from, to);
  if (changes.status().code() == Code::kOutOfRange) {
    // No read can see a compacted revision, but the changes under a kept prefix lead there.
    Result<std::vector<Change>> summed = SumChanges(range, from, to);
    const Code code = summed.status().code();
    if (code != Code::kOutOfRange && code != Code::kUnimplemented) changes = std::move(summed);
  }
  KEEL_RETURN_IF_ERROR(changes.status());
  // Only the server writes the definitions and the indexes of tables.
  std::erase_if(*changes, [&](const Change& change) {
    return (view_.prefix + change.key).starts_with(kTablesPrefix);
  });
  return changes;
}

Result<std::vector<Change>> History::SumChanges(const KeyRange& range, Revision from,
                                                Revision to) const {
  const auto [older, newer] = std::minmax(from, to);
  HistoryRequest request{.range = range, .revision_min = older.Next(), .revision_max = newer};
  std::map<std::string, Change> by_key;
  do {
    KEEL_ASSIGN_OR_RETURN(HistoryPage page, ListChanges(request));
    KEEL_RETURN_IF_ERROR(ReportRead(page.entries.size()));
    if (page.start.revision > older) return OutOfRange("the kept history begins later");
    for (HistoryEntry& entry : page.entries) {
      Change& sum = by_key.try_emplace(entry.change.key, entry.change).first->second;
      sum.before = std::move(entry.change.before);
    }
    request.page_token = std::move(page.next_page_token);
  } while (!request.page_token.empty());
  std::vector<Change> changes;
  for (auto& [key, sum] : by_key) {
    if (to < from) std::swap(sum.before, sum.after);
    if (!sum.IsEmpty()) changes.push_back(std::move(sum));
  }
  return changes;
}

// Only the differences stay in memory, so the range may be large.
Result<std::vector<Change>> History::DiffStates(const KeyRange& range, Revision from,
                                                Revision to) const {
  std::vector<Change> changes;
  StateReader before(this, range, from);
  StateReader after(this, range, to);
  while (true) {
    KEEL_RETURN_IF_ERROR(before.Fill());
    KEEL_RETURN_IF_ERROR(after.Fill());
    if (before.empty() && after.empty()) return changes;
    std::optional<std::string> last;
    before.Limit(&last);
    after.Limit(&last);
    std::vector<Change> more = DiffKeys(before.TakeUpTo(last), after.TakeUpTo(last));
    std::ranges::move(more, std::back_inserter(changes));
  }
}

Result<DiffResult> History::Diff(const DiffRequest& request) const {
  KEEL_ASSIGN_OR_RETURN(const Revision now, ReadCurrentRevision(request.range));
  DiffResult result;
  KEEL_ASSIGN_OR_RETURN(result.from, ResolveBefore(request.from, request.range, now));
  KEEL_ASSIGN_OR_RETURN(result.to, ResolveBefore(request.to, request.range, now));
  KEEL_ASSIGN_OR_RETURN(result.changes, DiffRevisions(request.range, result.from, result.to));
  return result;
}

}  // namespace keel
