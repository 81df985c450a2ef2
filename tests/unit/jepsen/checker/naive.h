// A checker that is simple enough to be obviously correct. It tries every order that real time
// allows, on an object made of plain maps, so it suits only histories of a few operations.
//
// It shares no code with the other checkers except the operations.
#pragma once

#include <map>
#include <optional>
#include <span>
#include <string>

#include "base/prng.h"
#include "jepsen/history/op.h"

namespace keel::jepsen {

class NaiveObject {
 public:
  explicit NaiveObject(std::string model) : model_(std::move(model)) {}

  // Applies the operation and returns its result. Returns nothing, without any effect, if the
  // operation is impossible in the current state.
  std::optional<Value> Do(const std::string& f, const Value& key, const Value& input);

 private:
  std::optional<Value> DoTxn(const Value& parts);

  std::string model_;
  std::map<std::string, Value> cells_;
};

[[nodiscard]] bool NaivelyLinearizable(const std::string& model,
                                       std::span<const Operation> operations);

}  // namespace keel::jepsen
