// Numbers that the cluster computes when a transaction commits.
//
// Plain values. One thread at a time may use those of a running transaction.
#pragma once

#include <cstdint>
#include <map>
#include <memory>
#include <optional>
#include <string>
#include <utility>

namespace keel {

namespace internal {

struct NumberState {
  std::optional<int64_t> value;  // set by the commit
  std::string row;               // of an update that returns it
  bool was_read_early = false;
  std::weak_ptr<const void> run;  // expires when that run of the transaction has ended
};

}  // namespace internal

// The new value of a counter, or the number of a new task. Copies share it.
class Number {
 public:
  Number();

  // Returns the value after the commit. Before it, this returns 0 and makes the commit fail, so
  // that the wrong number is never stored. If the transaction has failed, it throws an Error.
  [[nodiscard]] int64_t value() const;

 private:
  friend class Reference;
  friend class Workspace;
  template <class T>
  friend class UpdatedRow;

  std::shared_ptr<internal::NumberState> state_;
};

// The number of a row, which may be one that the running transaction inserts. That run of the
// transaction can then use it as an id, and as the value of a top-level field of a row or a task.
// It is stored as an integer.
class Reference {
 public:
  // NOLINTNEXTLINE(google-explicit-constructor): a known number is a reference too.
  Reference(int64_t number = 0) : known_(number) {}
  explicit Reference(Number insert) : insert_(std::move(insert)) {}

  // Returns true until the transaction with the insert has committed.
  [[nodiscard]] bool is_pending() const { return insert_ && !insert_->state_->value; }
  // Like Number::value(), this must not be called while the reference is pending.
  [[nodiscard]] int64_t number() const { return insert_ ? insert_->value() : known_; }
  // Returns true if both stand for the same insert, or have the same number.
  bool operator==(const Reference& other) const;

 private:
  friend class Workspace;

  int64_t known_ = 0;
  std::optional<Number> insert_;
};

// The fields of an untyped row or task that get the numbers of new rows: {{"order", placed}}.
using References = std::map<std::string, Reference>;

}  // namespace keel
