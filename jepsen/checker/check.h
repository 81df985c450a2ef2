// Checks a history against a model. keel-check calls this between reading the file and printing the
// report.
//
// A table lists the models, each with a name, a checker and a line for --help. If the caller gives
// no name, InferModel chooses the model by the functions in the history. These functions are pure
// and may run on any thread.
#pragma once

#include <chrono>
#include <optional>
#include <span>
#include <string>
#include <string_view>
#include <vector>

#include "base/result.h"
#include "jepsen/checker/search/model.h"
#include "jepsen/checker/search/verdict.h"
#include "jepsen/history/history.h"

namespace keel::jepsen {

struct CheckOptions {
  std::string model;                  // if empty, the model is inferred
  std::optional<Value> initial;       // by default nil, or the empty set
  std::optional<bool> nil_is_absent;  // by default true for log lines and false for EDN
  size_t cache_bytes_max = Limits{}.cache_bytes_max;
  std::optional<std::chrono::milliseconds> time_max;
};

struct Report {
  std::string model;
  bool is_inferred = false;
  Verdict verdict = Verdict::kLinearizable;
  // The parts that are not linearizable, with the smallest counterexample first, and then those
  // with an unknown verdict.
  std::vector<Judgement> judgements;
  size_t operation_count = 0;
  size_t part_count = 0;
};

Result<Report> Check(const PairedHistory& history, const CheckOptions& options);

// Chooses the model by the functions in the history, for example a mutex for :acquire. An error
// says which models there are.
Result<std::string> InferModel(std::span<const Operation> operations);

struct ModelEntry {
  std::string_view name;
  std::string_view help;
};
[[nodiscard]] std::span<const ModelEntry> Models();

// The input of every checker.
struct CheckRequest {
  std::span<const Operation> operations;
  ModelOptions model;
  Limits limits;
  CheckOptions options;
};
// A checker returns one judgement for each part of the history that it checked separately.
using CheckResult = Result<std::vector<Judgement>>;

// Each checker has its own source file.
// CheckBySearch is for register, cas-register, mutex and multi-register.
CheckResult CheckBySearch(const CheckRequest& question);
CheckResult CheckKv(const CheckRequest& question);
CheckResult CheckSet(const CheckRequest& question);
CheckResult CheckAppend(const CheckRequest& question);
CheckResult CheckBank(const CheckRequest& question);
CheckResult CheckWatch(const CheckRequest& question);
CheckResult CheckLease(const CheckRequest& question);
CheckResult CheckLock(const CheckRequest& question);

// Checks one part with the search, and shrinks the counterexample if the part is not linearizable.
Result<Judgement> SearchPart(std::span<const Operation> operations, const ModelOptions& options,
                             const Limits& limits);

}  // namespace keel::jepsen
