// An engine that passes its calls on to another one, with a fault at a chosen place.
//
// The other engine must outlive it. One thread.
#pragma once

#include <cstdint>
#include <functional>
#include <memory>
#include <optional>
#include <set>
#include <string>
#include <string_view>
#include <utility>

#include "base/check.h"
#include "kv/engine/engine.h"
#include "kv/index/layout.h"

namespace keel::kv {

struct EngineFault {
  enum class Kind : uint8_t {
    kFailedCall,
    kUndecodableRecord,
    kLostValue,  // a version points to a value file that does not exist
  };
  Kind kind = Kind::kFailedCall;
  uint64_t after = 0;  // this many calls succeed first, or this many records are intact
  bool lasts = false;  // all later calls fail too
  // If set, only those calls count during which it returns true.
  std::function<bool()> applies = nullptr;
};

class FailingEngine : public Engine {
 public:
  explicit FailingEngine(Engine* inner) : inner_(inner) {}

  static Status Failure() { return DataLoss("the disk has failed"); }
  void SetFault(std::optional<EngineFault> fault) {
    fault_ = std::move(fault);
    has_failed_ = false;
  }
  [[nodiscard]] bool has_failed() const { return has_failed_; }

  Result<bool> Get(std::string_view key, std::string* value,
                   const EngineSnapshot* snapshot) override {
    KEEL_RETURN_IF_ERROR(Call());
    KEEL_ASSIGN_OR_RETURN(const bool found, inner_->Get(key, value, snapshot));
    if (found) *value = std::string(Shown(key, *value));
    return found;
  }
  Status Write(const WriteBatch& batch, Index applied) override {
    KEEL_RETURN_IF_ERROR(Call());
    return inner_->Write(batch, applied);
  }
  Status Sync() override {
    KEEL_RETURN_IF_ERROR(Call());
    return inner_->Sync();
  }
  std::unique_ptr<EngineIterator> Iterate(const IterateOptions& options) override {
    return std::make_unique<Iterator>(this, inner_->Iterate(options));
  }
  EngineSnapshotPtr Snapshot() override { return inner_->Snapshot(); }
  [[nodiscard]] Index durable() const override { return inner_->durable(); }
  uint64_t SizeBytes() override { return inner_->SizeBytes(); }

 protected:
  Status Call() { return IsDue(EngineFault::Kind::kFailedCall) ? Failure() : Status(); }

 private:
  // Like LevelDB's iterator, it keeps its failure.
  class Iterator final : public EngineIterator {
   public:
    Iterator(FailingEngine* engine, std::unique_ptr<EngineIterator> inner)
        : engine_(engine), inner_(std::move(inner)) {}

    void Seek(std::string_view key) override {
      if (status_.ok()) status_ = engine_->Call();
      inner_->Seek(key);
    }
    void Next() override {
      KEEL_CHECK(Valid());
      status_ = engine_->Call();
      inner_->Next();
    }
    void SeekBefore(std::string_view key) override {
      if (status_.ok()) status_ = engine_->Call();
      inner_->SeekBefore(key);
    }
    void Prev() override {
      KEEL_CHECK(Valid());
      status_ = engine_->Call();
      inner_->Prev();
    }
    [[nodiscard]] uint64_t hidden() const override { return inner_->hidden(); }
    [[nodiscard]] bool Valid() const override { return status_.ok() && inner_->Valid(); }
    [[nodiscard]] std::string_view key() const override {
      KEEL_CHECK(Valid());
      return inner_->key();
    }
    [[nodiscard]] std::string_view value() const override {
      return engine_->Shown(key(), inner_->value());
    }
    Status status() const override { return status_; }

   private:
    FailingEngine* const engine_;
    const std::unique_ptr<EngineIterator> inner_;
    Status status_;
  };

  bool IsDue(EngineFault::Kind kind) {
    if (!fault_ || fault_->kind != kind || (fault_->applies && !fault_->applies())) return false;
    if (has_failed_) return fault_->lasts;
    return has_failed_ = fault_->after-- == 0;
  }
  // Returns the record, or what the fault has made of it.
  std::string_view Shown(std::string_view key, std::string_view record) {
    // The values of these records have no format, and a damaged key map is only built again.
    for (const Family family :
         {Family::kDataEnd, Family::kSentinel, Family::kStops, Family::kKeyMap}) {
      if (key.starts_with(static_cast<char>(family))) return record;
    }
    if (fault_ && seen_.emplace(key).second) {
      DataRecord data;
      if (IsDue(EngineFault::Kind::kUndecodableRecord)) {
        damaged_ = {std::string(key), "\xff"};
      } else if (key.starts_with(static_cast<char>(Family::kData)) && DecodeData(record, &data) &&
                 !data.value.empty() && IsDue(EngineFault::Kind::kLostValue)) {
        const ValuePointer nowhere{.file = 1,
                                   .size_bytes = static_cast<uint32_t>(data.value.size())};
        damaged_ = {std::string(key), EncodeData(data.With(nowhere))};
      }
    }
    return key == damaged_.first ? damaged_.second : record;
  }

  Engine* const inner_;
  std::optional<EngineFault> fault_;
  bool has_failed_ = false;
  std::set<std::string> seen_;
  std::pair<std::string, std::string> damaged_;  // a key and its record
};

}  // namespace keel::kv
