// Checkers for histories that no model of keel-check describes. These functions are pure.
#pragma once

#include <span>
#include <string_view>

#include "jepsen/checker/check.h"

namespace keel::jepsen {

// Checks that every put took effect exactly once. The history has these operations:
//   :put       writes a key and so increases its version by one
//   :version   reads the version of a key
// A version must be at least the number of puts that completed before the read, and at most the
// number of puts that were called before its end.
Result<Report> JudgeVersions(const PairedHistory& history);

// Checks reads of old revisions. The history has these operations:
//   :put       writes a value to a key and returns its :revision; each value is written once
//   :read-at   reads a key at a revision and returns the value (nil if there was none) and its
//              :mod-revision, or :compacted
//   :compact   compacts the store at a revision
// All reads at one revision must return the same value. Reads below a completed compaction must
// fail, and reads above every compaction must succeed.
Result<Report> JudgePast(const PairedHistory& history);

// Checks that no lease was lost while it was renewed on time. The history has one operation:
//   :renew     renews the lease :key at the node in its value; returns the time to live, or 0
// A lease is renewed on time if each node gets a renewal twice in a time to live. A loss does not
// count if `faults`, the events of the nemesis, show that a node was paused or cut off from the
// clients, because the renewals may not have reached the leader.
Result<Report> JudgeRenewals(const PairedHistory& history, std::span<const Event> faults);

// Checks that no member's revision goes back. The history has one operation:
//   :read      returns [member revision]
Result<Report> JudgeRevisions(const PairedHistory& history);

// Checks the books of shops. The :key is the shop, whose stock begins at 0. The operations are:
//   :order     [id amount] takes the amount from the stock, or refills it if that is negative;
//              returns [number stock], or :refused if the stock is too small
//   :read      returns {:stock N, :last NUMBER, :orders {NUMBER ID ...}, :index {ID NUMBER ...}}
// In every read, the numbers have no gap, the stock is what the orders leave and was never below
// zero, and the index matches the orders. Each acknowledged order is there once, with its number,
// and no refused one. An order is refused only if the stock was too small during the call.
Result<Report> JudgeOrders(const PairedHistory& history);

// Checks the table of orders and the queue of tasks of each shop, which is the :key.
//   :insert    ID adds an order and a task that refers to it; returns the order's number
//   :claim     returns [NUMBER CLAIM] for the task of an order, or nil
//   :finish    [NUMBER CLAIM] deletes that task, and adds one to the order's count DONE
//   :query     FIELD returns two lists of [VALUE NUMBER] from one revision: what the index has
//              found, and the matching rows by number; the field "code" is unique
//   :verify    returns a problem that the server has found in its indexes, or nil
//   :read      returns {:last NUMBER, :orders [[NUMBER ID DONE] ...], :tasks [NUMBER ...]}
// Other operations are ignored. Indexes match their rows, and the numbers have no gap. Each
// acknowledged order is there once, and no refused one. Each order either has its task, or was
// finished once, under its last claim.
Result<Report> JudgeTables(const PairedHistory& history);

// Checks keys with a TTL. One client calls these on a :key, and stops when it has overwritten the
// key, when the key is gone, or when the outcome of a write is unknown:
//   :put, :renew  give the key a TTL in milliseconds; :renew may return :gone
//   :update       keeps the deadline, or returns :gone
//   :overwrite    removes the deadline
//   :check        returns the deadline, 0 if there is none, or :gone
// When all keys should have expired, a :read without a :key returns {KEY REMAINING_MS ...}, with
// nil for a key without a deadline. It must find the overwritten keys and no others. No key may
// expire more than a second early, and only a renewal may move a deadline. The clock faults among
// `faults`, the events of the nemesis, excuse an early expiry and a deadline that is still ahead.
Result<Report> JudgeExpiry(const PairedHistory& history, std::span<const Event> faults);

// Makes a good verdict unknown if every call of `f` has failed, because then nothing was checked.
void RequireSuccess(const PairedHistory& history, std::string_view f, Report* report);

}  // namespace keel::jepsen
