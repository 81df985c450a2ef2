// Keeps the values below a prefix in memory, until a watch reports that they have changed.
//
//   Cache prices(client.WithPrefix("prices/"));
//   Result<Optional<int>> cents = prices.Get<int>("teapot");
//
// A value is read when it is first needed. It is out of date for as long as the change takes to
// arrive, which includes any time in which the client is cut off from the cluster. A missing key is
// not remembered, so a new key is visible at once. Any thread may use a Cache, and the client must
// outlive it.
#pragma once

#include <cstddef>
#include <cstdint>
#include <memory>
#include <optional>
#include <string>
#include <utility>

#include "keel/async.h"
#include "keel/codec.h"
#include "keel/kv.h"

namespace keel {

class Cache {
 public:
  // With `values_max` values in memory, each new one replaces some other one.
  explicit Cache(const Kv& kv, size_t values_max = 10'000);
  Cache(const Cache&) = delete;
  Cache& operator=(const Cache&) = delete;

  // Returns nothing if the key does not exist. The key is given without the prefix.
  template <class T = std::string>
  Result<Optional<T>> Get(const std::string& key) const {
    return DecodeFound<T>(key, GetStored(key));
  }
  template <class T = std::string, class Token>
  auto Get(std::string key, Token&& token) const {
    using Answer = Result<Optional<T>>;
    auto start = [state = state_, key = std::move(key)](Done<Answer> done) {
      return StartGet(state, key, [key, done = std::move(done)](const Stored& stored) mutable {
        done(DecodeFound<T>(key, stored));
      });
    };
    return internal::Initiate<Answer>(core(), std::move(start), std::forward<Token>(token));
  }

  // The numbers of reads that were answered from memory, and by the cluster.
  [[nodiscard]] uint64_t hits() const;
  [[nodiscard]] uint64_t misses() const;

 private:
  using Stored = Result<std::optional<std::string>>;
  class State;

  template <class T>
  static Result<Optional<T>> DecodeFound(const std::string& key, const Stored& stored) {
    KEEL_RETURN_IF_ERROR(stored.status());
    if (!stored->has_value()) return Optional<T>();
    KEEL_ASSIGN_OR_RETURN(T value, internal::DecodeValue<T>(key, **stored));
    return Optional<T>(std::in_place, std::move(value));
  }
  [[nodiscard]] const Dispatcher* core() const;
  [[nodiscard]] Stored GetStored(const std::string& key) const;
  static Operation StartGet(const std::shared_ptr<State>& state, const std::string& key,
                            Done<Stored> done);

  const std::shared_ptr<State> state_;
};

}  // namespace keel
