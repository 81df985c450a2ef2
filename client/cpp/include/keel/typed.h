// Stores values of one C++ type under keys, and updates one without losing concurrent changes.
//
// Update() reads the value, lets a function change it, and writes it back only if nobody else has
// changed it meanwhile; otherwise it starts again. Update() and Swap() keep the key's lease or
// deadline. To change several keys together, use keel/transaction.h.
//
//   TypedKv<Account> accounts(kv);  // keel/codec.h says how an Account is stored
//   accounts.Update("alice", [](std::optional<Account> now) -> Result<Account> { ... });
#pragma once

#include <optional>
#include <string>
#include <string_view>
#include <utility>

#include "keel/codec.h"
#include "keel/kv.h"

namespace keel::client {

template <class T>
struct Versioned {
  T value;
  Revision mod_revision;
  uint64_t version = 0;
};

template <class T, class ValueCodec = Codec<T>>
class TypedKv {
 public:
  explicit TypedKv(Kv kv) : kv_(std::move(kv)) {}

  // Nothing if the key does not exist; Decode's error if the value cannot be decoded.
  [[nodiscard]] Result<std::optional<Versioned<T>>> Get(const std::string& key) const {
    KEEL_ASSIGN_OR_RETURN(std::optional<KeyValue> found, kv_.Get(key));
    return Decode(found);
  }

  Result<PutResult> Put(const std::string& key, const T& value) const {
    KEEL_ASSIGN_OR_RETURN(std::string bytes, Result<std::string>(ValueCodec::Encode(value)));
    return kv_.Put(key, std::move(bytes));
  }

  struct Swapped {
    bool swapped = false;
    // If not swapped: the current value.
    std::optional<Versioned<T>> current;
    // If swapped: the revision that the write created.
    Revision revision;
  };
  // Swap() writes the value only if the key was last changed at `expected`; none: only if the key
  // does not exist.
  struct Expectation {
    std::string key;
    Revision expected;
  };
  Result<Swapped> Swap(Expectation where, const T& value) const {
    KEEL_ASSIGN_OR_RETURN(std::string bytes, Result<std::string>(ValueCodec::Encode(value)));
    KEEL_ASSIGN_OR_RETURN(SwapResult result, kv_.Swap({.key = std::move(where.key),
                                                       .expected = where.expected,
                                                       .value = std::move(bytes)}));
    if (result.swapped) return Swapped{.swapped = true, .revision = result.header.revision};
    KEEL_ASSIGN_OR_RETURN(std::optional<Versioned<T>> current, Decode(result.current));
    return Swapped{.current = std::move(current)};
  }

  // `change` has the form Result<T>(std::optional<T> current). If it returns an error, Update()
  // returns that error and writes nothing.
  template <class Change>
  Result<Versioned<T>> Update(const std::string& key, Change change) const {
    KEEL_ASSIGN_OR_RETURN(std::optional<Versioned<T>> now, Get(key));
    while (true) {
      std::optional<T> current;
      if (now.has_value()) current = now->value;
      KEEL_ASSIGN_OR_RETURN(T next, Result<T>(change(std::move(current))));
      const Revision expected = now.has_value() ? now->mod_revision : Revision();
      const uint64_t version = now.has_value() ? now->version + 1 : 1;
      KEEL_ASSIGN_OR_RETURN(Swapped result, Swap({.key = key, .expected = expected}, next));
      if (result.swapped) {
        return Versioned<T>{
            .value = std::move(next), .mod_revision = result.revision, .version = version};
      }
      now = std::move(result.current);
    }
  }

 private:
  static Result<std::optional<Versioned<T>>> Decode(const std::optional<KeyValue>& found) {
    if (!found.has_value()) return std::optional<Versioned<T>>();
    KEEL_ASSIGN_OR_RETURN(T value, ValueCodec::Decode(found->value));
    return std::optional<Versioned<T>>(Versioned<T>{
        .value = std::move(value), .mod_revision = found->mod_revision, .version = found->version});
  }

  Kv kv_;
};

}  // namespace keel::client
