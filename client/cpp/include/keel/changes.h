// The difference between two states of keys, and a safe way to write it.
//
//   std::vector<Change> changes = DiffKeys(current, wanted);  // show them to the user, and then
//   WriteReport report = WriteChanges(kv, changes);
//
// Each write compares the revision that the caller has read, so it cannot destroy a write that the
// caller has not seen. WriteChanges() waits, and must not run on the client's I/O thread.
#pragma once

#include <cstddef>
#include <cstdint>
#include <functional>
#include <optional>
#include <span>
#include <string>
#include <vector>

#include "keel/txn.h"
#include "keel/types.h"

namespace keel {

class Kv;

struct Change {
  std::string key = {};
  // Nothing: the key does not exist. A write compares its mod_revision.
  std::optional<KeyValue> before = {};
  // Nothing: the key is deleted. A write uses its value, and its lease or deadline.
  std::optional<KeyValue> after = {};

  // Whether both sides have the same value, lease and deadline, or are both absent.
  [[nodiscard]] bool IsEmpty() const;
  friend bool operator==(const Change&, const Change&) = default;
};

// Returns the changes that turn `before` into `after`. Both lists and the result are sorted by key.
[[nodiscard]] std::vector<Change> DiffKeys(std::vector<KeyValue> before,
                                           std::vector<KeyValue> after);

// Returns a transaction that runs all the steps. With a server's default limits, 4,096 fit.
[[nodiscard]] Txn NestSteps(std::vector<Txn::Step> steps);

struct WriteOptions {
  // The rule for a conflict: a key that another client has changed since it was read.
  enum class OnConflict : uint8_t {
    kStop,       // write nothing of this transaction or of later ones
    kSkip,       // leave that key alone and write the others
    kOverwrite,  // write the key anyway
  };
  OnConflict on_conflict = OnConflict::kStop;
  // Called before each transaction with the number of finished changes. If it returns false, the
  // work ends with CANCELLED.
  std::function<bool(size_t finished)> on_progress = {};
};

struct RefusedChange {
  Change change;
  Status reason;
};

struct WriteReport {
  // OK if every change was written or skipped. ABORTED after a conflict with kStop.
  Status status;
  // The changes that took effect. `before` is the version that was really replaced.
  std::vector<Change> written;
  // The changes that were not written because of a conflict. `before` is the newer version.
  std::vector<Change> conflicts;
  // The rows that their table has refused, as when another row has their value in a unique index.
  // With kStop, such a refusal is the `status` instead.
  std::vector<RefusedChange> refused;
  // The changes of the last transaction, if its outcome is unknown: all or none of them happened.
  std::vector<Change> unknown;
  // One revision for each transaction that has written something.
  std::vector<Revision> revisions;
};

// Writes the changes in one transaction if they fit, and otherwise in several, in the given order.
// With a server's default limits, a transaction holds 1.4 MB, and 128 changes with kStop or 2,000
// with the other rules. No key may occur twice. A key that already has the wanted contents
// is no conflict with kSkip. Except with kStop, smaller transactions single out the rows that their
// table refuses, and write all others.
[[nodiscard]] WriteReport WriteChanges(const Kv& kv, std::span<const Change> changes,
                                       const WriteOptions& options = {});

struct AtOnceOptions {
  // The revision at which the `before` sides were read.
  Revision read_at = {};
  // The server checks the size and the permissions, but writes nothing.
  bool only_checks = false;
  // Keys that already have the wanted contents, as they were read, sorted by key. They are not
  // written, but a change of one is a conflict that the report does not list.
  std::span<const KeyValue> unchanged = {};
};

// Writes all changes in one transaction, or none: ABORTED after a conflict, and a status for which
// IsTooLarge() is true if they do not fit. With a server's default limits, 4,096 changes fit. The
// changes must be sorted by key.
//
// Above 128 changes and unchanged keys, one compare guards all keys from the first to the last. A
// put of any key in that range is then a conflict, a delete is none, and the report lists no
// conflicts.
[[nodiscard]] WriteReport WriteAtOnce(const Kv& kv, std::span<const Change> changes,
                                      const AtOnceOptions& options);

}  // namespace keel
