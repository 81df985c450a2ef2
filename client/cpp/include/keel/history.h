// The history of keys: who changed them and when, the difference between two moments, and undo.
//
//   History history(client);
//   Result<UndoPlan> plan = history.PlanUndo({.range = KeyRange::Prefix("app/"), .to = moment});
//   WriteReport report = history.Undo(*plan);  // after the user has seen plan->changes
//
// History takes the options of a Kv. Its operations are single calls, which may take a token
// (keel/async.h). The other functions make many calls and wait, so they must not run on the
// client's I/O thread. docs/guides/config.md explains the rules of an undo.
#pragma once

#include <cstdint>
#include <functional>
#include <map>
#include <optional>
#include <string>
#include <utility>
#include <vector>

#include "keel/changes.h"
#include "keel/kv.h"

namespace keel {

// A revision or a time. Without either, it means now.
struct Moment {
  Revision revision = {};
  std::optional<uint64_t> time_ms = {};  // since 1970

  [[nodiscard]] static Moment AtRevision(Revision revision) { return {.revision = revision}; }
  [[nodiscard]] static Moment AtTime(uint64_t time_ms) { return {.time_ms = time_ms}; }
};

// A revision, with when and by whom it was made.
struct Origin {
  Revision revision;
  uint64_t time_ms = 0;   // since 1970, on the leader's clock; 0 if it is unknown
  std::string user;       // empty if authentication was off, or a lease or a TTL expired
  std::string note = {};  // see Kv::WithNote()
};

struct HistoryEntry {
  Origin origin;
  Change change;
};

struct HistoryRequest {
  KeyRange range = {};
  // Bounds on the revisions of the changes, both included; none: no bound.
  Revision revision_min = {};
  Revision revision_max = {};
  bool keys_only = false;
  uint64_t page_size = 1'000;
  std::string page_token = {};  // from the previous page
};
struct HistoryPage {
  Header header;
  std::vector<HistoryEntry> entries;  // newest first; may be empty although more pages follow
  std::string next_page_token;        // empty after the last page
  Origin start;                       // the oldest state of these keys that the cluster keeps
};

struct FindRevisionRequest {
  uint64_t time_ms = 0;
  // Keys under a kept prefix reach further back. A revision before the last compaction is then one
  // at which these keys were as at that time.
  std::optional<KeyRange> range = std::nullopt;
};
struct FindRevisionResult {
  Header header;
  Revision revision;  // the newest one at that time; none if the time is before the kept history
  Origin start;
};

// Keeps the changes under a prefix beyond compactions, for as long as either limit covers them.
// Without a limit, the prefix is no longer kept.
struct KeepRequest {
  std::string prefix = {};
  Milliseconds age = Milliseconds(0);
  uint64_t versions = 0;  // the number of revisions that have changed the prefix
};
struct ListKeptRequest {};
struct KeptPrefix {
  KeepRequest limits;
  Origin start;
};

// A source of the revisions that the cluster has compacted, such as keelctl's reader of
// archives. History calls it on the caller's thread, with whole keys, and reads keys only
// after the cluster has allowed the user to read them. OUT_OF_RANGE means that it begins later.
class Archive {
 public:
  using Visitor = std::function<bool(HistoryEntry)>;

  Archive() = default;
  Archive(const Archive&) = delete;
  Archive& operator=(const Archive&) = delete;
  virtual ~Archive() = default;

  [[nodiscard]] virtual Result<Revision> FindRevision(uint64_t time_ms) = 0;
  // Returns the keys at a revision, in their order.
  [[nodiscard]] virtual Result<std::vector<KeyValue>> Read(const KeyRange& range, Revision at) = 0;
  // Works like History::VisitChanges(). The request has a revision_max.
  [[nodiscard]] virtual Result<Origin> VisitChanges(const HistoryRequest& request,
                                                    const Visitor& visit) = 0;
};

struct HistoryOptions {
  Archive* archive = nullptr;  // if set, it must outlive the view
  // Called between the calls of long reads with the number of keys or changes that the last call
  // has read. If it returns false, the work ends with CANCELLED.
  std::function<bool(size_t read)> on_read = {};
};

struct DiffRequest {
  KeyRange range = {};
  Moment from = {};
  Moment to = {};
};
struct DiffResult {
  Revision from;
  Revision to;
  std::vector<Change> changes;  // sorted by key
};

struct UndoRequest {
  KeyRange range = {};
  Moment to = {};
  // The end of the changes to undo. An undo writes only keys that differ between `to` and `until`.
  Moment until = {};
  // Also writes those of them that were changed again, after `until` or after the plan.
  bool force = false;
  // Also creates and deletes keys with leases.
  bool with_leases = false;
};
struct UndoPlan {
  enum class Reason : uint8_t {
    kChangedSince,  // the key was changed after `until`
    kHasLease,      // the undo would create or delete a key with a lease, or attach it to one
    kLeaseEnded,    // the old version's lease or deadline is over
  };
  struct Skipped {
    Change change;
    Reason reason = Reason::kChangedSince;
  };

  KeyRange range;
  bool force = false;
  bool with_leases = false;
  Revision to;
  Revision until;
  Revision read_at;  // the revision of the current versions
  // Each change goes from the current version to the old one. Both lists are sorted by key.
  std::vector<Change> changes;
  std::vector<Skipped> skipped;
  // The last change of each of these keys, if the cluster has found it quickly.
  std::map<std::string, Origin> last_changes;
};

class History {
 public:
  explicit History(const Kv& kv) : view_(kv.view()) {}
  template <std::convertible_to<HistoryOptions> Given = HistoryOptions>
  History(const Kv& kv, Given&& options)
      : options_(std::forward<Given>(options)), view_(kv.view()) {
    internal::CheckTemporary<Given>();
  }

  // These two see only the history that the cluster keeps. UNIMPLEMENTED: the server is not Keel.
  KEEL_OPERATION(Result<HistoryPage>, ListChanges, HistoryRequest);
  KEEL_OPERATION(Result<FindRevisionResult>, FindRevision, FindRevisionRequest);
  // Keep() needs the role root. ListKept() returns the prefixes of the view that the user may read.
  KEEL_OPERATION(Result<Header>, Keep, KeepRequest);
  KEEL_OPERATION(Result<std::vector<KeptPrefix>>, ListKept, ListKeptRequest);

  // The following functions use the archive beyond the kept history. They return OUT_OF_RANGE for a
  // moment that neither the cluster nor the archive has.
  [[nodiscard]] Result<Revision> Resolve(const Moment& moment,
                                         const std::optional<KeyRange>& range = std::nullopt) const;
  // Passes the changes to `visit`, newest first, until it returns false. Returns the oldest state
  // of the last source that it has read; changes up to that revision were not visited.
  [[nodiscard]] Result<Origin> VisitChanges(HistoryRequest request,
                                            const Archive::Visitor& visit) const;
  [[nodiscard]] Result<DiffResult> Diff(const DiffRequest& request) const;
  // Finds the changes that bring the old contents back. It writes nothing.
  [[nodiscard]] Result<UndoPlan> PlanUndo(const UndoRequest& request) const;

  // Writes the plan's changes and no others. Without `force`, a key that was changed after the plan
  // was made stays as it is and is reported as a conflict. A row that its table refuses is skipped
  // and reported too. After a failure, make a new plan with the same `to` and `until`.
  // `on_progress` is that of WriteOptions.
  [[nodiscard]] WriteReport Undo(const UndoPlan& plan,
                                 std::function<bool(size_t)> on_progress = {}) const;

 private:
  class StateReader;

  [[nodiscard]] Kv MakeKv() const;
  [[nodiscard]] Status ReportRead(size_t count) const;
  [[nodiscard]] Result<Revision> ReadCurrentRevision(const KeyRange& range) const;
  [[nodiscard]] Result<Revision> ResolveBefore(const Moment& moment, const KeyRange& range,
                                               Revision now) const;
  [[nodiscard]] Result<std::vector<Change>> DiffRevisions(const KeyRange& range, Revision from,
                                                          Revision to) const;
  [[nodiscard]] Result<std::vector<Change>> DiffStates(const KeyRange& range, Revision from,
                                                       Revision to) const;
  [[nodiscard]] Result<std::vector<Change>> SumChanges(const KeyRange& range, Revision from,
                                                       Revision to) const;
  [[nodiscard]] Status FindLastChanges(UndoPlan* plan) const;
  [[nodiscard]] Status SkipProtectedKeys(UndoPlan* plan) const;

  HistoryOptions options_;
  View view_;
};

}  // namespace keel
