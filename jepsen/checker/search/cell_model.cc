// The model of a single value that supports read, write, compare-and-set, append and delete. The
// models register and cas-register use it, and so does kv for each key.
//
// A state is a fingerprint of the value with 122 bits. An append computes the new fingerprint from
// the old one without the value, so long values cost no more than short ones.
#include <algorithm>
#include <array>
#include <unordered_map>

#include "jepsen/checker/search/fingerprint.h"
#include "jepsen/checker/search/model.h"

namespace keel::jepsen {
namespace {

enum class CellAction : uint8_t { kRead, kWrite, kCompareAndSet, kAppend, kDelete };

struct Function {
  std::string_view name;
  CellAction action;
};
constexpr Function kFunctions[] = {
    {"read", CellAction::kRead},         {"get", CellAction::kRead},
    {"write", CellAction::kWrite},       {"put", CellAction::kWrite},
    {"cas", CellAction::kCompareAndSet}, {"append", CellAction::kAppend},
    {"delete", CellAction::kDelete},
};

struct CellCall {
  CellAction action = CellAction::kRead;
  TextFingerprint value;   // the value that the call reads, writes or appends
  TextFingerprint before;  // the value that a compare-and-set expects
  uint32_t kind = 0;
  uint32_t shown = 0;     // index into texts_
  std::string_view text;  // the string that the call reads or writes, for the model kv
  // Fingerprints of the prefixes of a string that was read, one for every kStride bytes. They are
  // computed when first needed.
  std::vector<TextFingerprint> beginnings;
};

class CellModel final : public Model {
 public:
  explicit CellModel(const ModelOptions& options)
      : grows_(options.name == "kv"), has_compare_(options.name != "register") {
    initial_ = Intern(Fingerprint(options.initial), Shown(options.initial));
  }

  Status Add(const Operation& operation) {
    const auto* function = std::find_if(std::begin(kFunctions), std::end(kFunctions),
                                        [&](const Function& f) { return f.name == operation.f; });
    if (function == std::end(kFunctions) || !Has(*function)) return RefuseFunction(operation);
    CellCall call;
    call.action = function->action;
    const Value* shown = &operation.input;
    if (call.action == CellAction::kRead) {
      shown = &operation.output;
      call.value = Fingerprint(operation.output);
    } else if (call.action == CellAction::kCompareAndSet) {
      if (!operation.input.IsPair()) {
        return BadOperation(operation, "the value of a compare-and-set must be [old new], not " +
                                           operation.input.ToString());
      }
      call.before = Fingerprint(operation.input.items[0]);
      call.value = Fingerprint(operation.input.items[1]);
      shown = &operation.input.items[1];
    } else if (call.action != CellAction::kDelete) {
      if (shown->IsNil() && operation.outcome == Outcome::kOk) shown = &operation.output;
      call.value = Fingerprint(*shown);
    }
    if (grows_ && shown->kind == ValueKind::kString) call.text = shown->text;
    texts_.push_back(Shown(*shown));
    call.shown = static_cast<uint32_t>(texts_.size() - 1);
    call.kind = KindOf(call);
    calls_.push_back(call);
    return {};
  }

  StateId Initial() override { return initial_; }

  void Step(StateId state, size_t index, std::vector<StateId>* next) override {
    const CellCall& call = calls_[index];
    const TextFingerprint current = states_[state];
    switch (call.action) {
      case CellAction::kRead:
        if (current == call.value) next->push_back(state);
        break;
      case CellAction::kCompareAndSet:
        if (current == call.before) next->push_back(Intern(call.value, texts_[call.shown]));
        break;
      case CellAction::kWrite:
        next->push_back(Intern(call.value, texts_[call.shown]));
        break;
      case CellAction::kDelete:
        next->push_back(Intern({}, "nil"));
        break;
      case CellAction::kAppend:
        next->push_back(Intern(current.Then(call.value), "..." + texts_[call.shown]));
        break;
    }
  }

  uint32_t Kind(size_t call) const override { return calls_[call].kind; }

  bool IsRead(size_t index) const override {
    const CellCall& call = calls_[index];
    return call.action == CellAction::kRead ||
           (call.action == CellAction::kCompareAndSet && call.before == call.value);
  }

  bool DependsOn(size_t a, size_t b) const override {
    const CellCall& reader = calls_[a];
    const CellCall& writer = calls_[b];
    if (writer.action == CellAction::kRead) return false;
    // the value depends on every earlier append
    if (appends_) return reader.action == CellAction::kRead;
    if (reader.action == CellAction::kRead) return reader.value == writer.value;
    return reader.action == CellAction::kCompareAndSet && reader.before == writer.value;
  }

  bool LooksAhead() const override { return true; }

  bool MayLeadTo(StateId state, size_t read) override {
    CellCall& call = calls_[read];
    const TextFingerprint& current = states_[state];
    if (current == call.value) return true;
    if (!appends_ || current.length >= call.value.length) return false;
    return current.length == 0 || current == Beginning(&call, current.length);
  }

  bool MayEnable(size_t index, size_t read) const override {
    const CellCall& call = calls_[index];
    if (call.action == CellAction::kRead || call.action == CellAction::kAppend) return false;
    if (call.value == calls_[read].value) return true;
    return appends_ && calls_[read].text.starts_with(call.text);
  }

  std::string Show(StateId state) const override {
    const auto shown = shown_.find(state);
    return "the value is " + (shown == shown_.end() ? "another" : shown->second);
  }

  size_t memory_bytes() const override { return states_.size() * 80; }

 private:
  // In the model kv a missing value equals an empty string, because clients that read strings
  // cannot distinguish them.
  [[nodiscard]] TextFingerprint Fingerprint(const Value& value) const {
    if (value.IsNil()) return {};
    if (grows_ && value.kind == ValueKind::kString) return TextFingerprint::Of(value.text);
    return TextFingerprint::Of("\xFF" + value.Canonical());
  }

  static std::string Shown(const Value& value) {
    std::string text = value.ToString();
    return text.size() <= 40 ? text : "..." + text.substr(text.size() - 37);
  }

  [[nodiscard]] bool Has(const Function& function) const {
    switch (function.action) {
      case CellAction::kRead:
      case CellAction::kWrite:
        return true;
      case CellAction::kCompareAndSet:
        return has_compare_;
      case CellAction::kAppend:
      case CellAction::kDelete:
        return grows_;
    }
    return false;
  }

  [[nodiscard]] Status RefuseFunction(const Operation& operation) const {
    if (grows_) {
      return BadOperation(
          operation,
          "the model kv supports :get (:read), :put (:write), :append, :delete and :cas");
    }
    return BadOperation(
        operation,
        has_compare_
            ? "the model cas-register supports :read, :write and :cas; try another --model"
            : "the model register supports :read and :write; for :cas use --model cas-register");
  }

  // Returns the fingerprint of the first `length` bytes of the value that the call read.
  static TextFingerprint Beginning(CellCall* call, size_t length) {
    // not a string, so no prefix matches
    if (length > call->text.size()) return TextFingerprint::Of("\xFF?");
    if (call->beginnings.empty()) {
      TextFingerprint all;
      for (size_t i = 0; i < call->text.size(); i++) {
        if (i % kStride == 0) call->beginnings.push_back(all);
        all.Append(call->text[i]);
      }
      call->beginnings.push_back(all);
    }
    TextFingerprint beginning = call->beginnings[length / kStride];
    if (beginning.length > length) beginning = call->beginnings[length / kStride - 1];
    for (size_t i = beginning.length; i < length; i++) beginning.Append(call->text[i]);
    return beginning;
  }

  uint32_t KindOf(const CellCall& call) {
    if (call.action == CellAction::kAppend) appends_ = true;
    std::string text(1, static_cast<char>(call.action));
    text += call.value.ToKey() + call.before.ToKey();
    return kinds_.try_emplace(text, static_cast<uint32_t>(kinds_.size())).first->second;
  }

  StateId Intern(const TextFingerprint& value, const std::string& shown) {
    const auto id = static_cast<StateId>(states_.size());
    const auto [found, is_new] = ids_.try_emplace(value, id);
    if (is_new) {
      states_.push_back(value);
      if (shown_.size() < kShownMax) shown_.emplace(id, shown);
    }
    return found->second;
  }

  static constexpr size_t kShownMax = 4096;
  static constexpr size_t kStride = 64;

  bool grows_;
  bool has_compare_;
  bool appends_ = false;
  std::vector<CellCall> calls_;
  std::vector<std::string> texts_;
  std::unordered_map<std::string, uint32_t> kinds_;
  std::vector<TextFingerprint> states_;
  std::unordered_map<TextFingerprint, StateId, TextFingerprint::Hash> ids_;
  std::unordered_map<StateId, std::string> shown_;
  StateId initial_ = 0;
};

}  // namespace

Result<std::unique_ptr<Model>> MakeCellModel(std::span<const Operation> operations,
                                             const ModelOptions& options) {
  auto model = std::make_unique<CellModel>(options);
  for (const Operation& operation : operations) {
    KEEL_RETURN_IF_ERROR(model->Add(operation));
  }
  return std::unique_ptr<Model>(std::move(model));
}

}  // namespace keel::jepsen
