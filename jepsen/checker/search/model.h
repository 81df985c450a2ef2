// A sequential object for the search: its states, and the effect of each call on them.
//
// Each model is made for the calls of one history, or of one key, and uses the same call numbers as
// the search. It stores every state once, so that equal states have equal numbers. A model owns its
// tables. Use it on one thread.
#pragma once

#include <cstddef>
#include <cstdint>
#include <memory>
#include <span>
#include <string>
#include <string_view>
#include <vector>

#include "base/result.h"
#include "jepsen/history/history.h"

namespace keel::jepsen {

using StateId = uint32_t;

class Model {
 public:
  virtual ~Model() = default;

  [[nodiscard]] virtual StateId Initial() = 0;

  // Appends every state that `call` can lead to from `state` with the result that it had. Appends
  // nothing if that result is impossible in `state`.
  virtual void Step(StateId state, size_t call, std::vector<StateId>* next) = 0;

  // Returns the same number for calls that have the same effect and result in every state.
  [[nodiscard]] virtual uint32_t Kind(size_t call) const = 0;

  // Returns whether the call is a read. If a read fits the current state and does not change it,
  // the search takes it at once.
  [[nodiscard]] virtual bool IsRead(size_t call) const = 0;

  // Returns whether the result of `a` may depend on the effect of `b`. A counterexample that keeps
  // `a` must then keep `b`.
  [[nodiscard]] virtual bool DependsOn(size_t a, size_t b) const = 0;

  // These functions let the search abandon an attempt early. MayLeadTo returns whether a read can
  // still return its result from this state if no other call overwrites the value first. MayEnable
  // returns whether an overwriting call may make that result possible in any state. The answer true
  // is always safe.
  [[nodiscard]] virtual bool LooksAhead() const { return false; }
  [[nodiscard]] virtual bool MayLeadTo(StateId /*state*/, size_t /*read*/) { return true; }
  [[nodiscard]] virtual bool MayEnable(size_t /*call*/, size_t /*read*/) const { return true; }

  // Describes the state, for example "the value is 3".
  [[nodiscard]] virtual std::string Show(StateId state) const = 0;

  [[nodiscard]] virtual size_t memory_bytes() const = 0;
};

// The model of a whole key-value store with revisions. The command line does not offer it, but the
// checker of kv uses it for histories with revisions.
constexpr std::string_view kStoreModel = "kv-store";

struct ModelOptions {
  std::string_view name;  // the name on the command line
  Value initial;
  // Whether a read that returned nil found no value. Otherwise such a read gives no information.
  bool nil_is_absent = false;
};

// Returns the operations that restrict the order. It leaves out failed operations, reads of unknown
// outcome, and reads that give no information.
[[nodiscard]] std::vector<Operation> Constraining(std::span<const Operation> operations,
                                                  const ModelOptions& options);

// Creates the model with this name for these operations. If the model does not support an operation
// or its value, the error names the line. The operations must outlive the model.
Result<std::unique_ptr<Model>> MakeModel(std::span<const Operation> operations,
                                         const ModelOptions& options);

// MakeModel calls one of these functions.
Result<std::unique_ptr<Model>> MakeCellModel(std::span<const Operation> operations,
                                             const ModelOptions& options);
Result<std::unique_ptr<Model>> MakeMutexModel(std::span<const Operation> operations,
                                              const ModelOptions& options);
Result<std::unique_ptr<Model>> MakeSetModel(std::span<const Operation> operations,
                                            const ModelOptions& options);
Result<std::unique_ptr<Model>> MakeTxnModel(std::span<const Operation> operations,
                                            const ModelOptions& options);
Result<std::unique_ptr<Model>> MakeStoreModel(std::span<const Operation> operations,
                                              const ModelOptions& options);

// Returns an error such as "line 7, column 1: ..." for an operation that a checker cannot use.
[[nodiscard]] Status BadOperation(const Operation& operation, std::string_view what);

}  // namespace keel::jepsen
