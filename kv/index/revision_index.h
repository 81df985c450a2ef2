// Writes and reads the revision index, which lists all changes in the order of their revisions.
//
// Apply packs the changes of a batch into records of a few KiB, each under the key of its last
// change. Snapshots have one record for each change, and the index may contain those too. One
// thread uses each object.
#pragma once

#include <string>
#include <string_view>

#include "base/coding.h"
#include "kv/engine/engine.h"
#include "kv/index/layout.h"

namespace keel::kv {

class ChangePacker {
 public:
  // The change must directly follow the previous one. A full record goes into the batch.
  void Add(Revision revision, uint32_t sub, const RevisionRecord& change, WriteBatch* batch);
  void Flush(WriteBatch* batch);

 private:
  std::string record_;
  // The last change in the record.
  Revision revision_;
  uint32_t sub_ = 0;
  std::string key_;
};

// Reads the changes in one record.
class ChangeUnpacker {
 public:
  // The bytes must stay valid until the next Reset.
  void Reset(std::string_view record_key, std::string_view record);
  // Moves to the next change. Returns false at the end, or if the record cannot be decoded.
  [[nodiscard]] bool Next();
  [[nodiscard]] bool is_at_end() const { return reader_.AtEnd() && !is_single_ && !has_failed_; }
  [[nodiscard]] bool has_failed() const { return has_failed_; }

  [[nodiscard]] Revision revision() const { return revision_; }
  [[nodiscard]] uint32_t sub() const { return sub_; }
  [[nodiscard]] const RevisionRecord& change() const { return change_; }

 private:
  ByteReader reader_{std::string_view()};
  bool is_single_ = false;  // the record has one change, which Next has not returned yet
  bool is_first_ = false;
  bool has_failed_ = false;
  Revision revision_;
  uint32_t sub_ = 0;
  RevisionRecord change_;
  std::string key_;
};

// Reads all changes from a revision on. It borrows the iterator.
class ChangeIterator {
 public:
  ChangeIterator(EngineIterator* iterator, Revision from);

  // Returns false at the end or after a failure, which status() returns.
  [[nodiscard]] bool Next();
  [[nodiscard]] const ChangeUnpacker* operator->() const { return &record_; }
  [[nodiscard]] Status status() const;

 private:
  EngineIterator* const iterator_;
  const std::string family_;
  const Revision from_;
  bool has_record_ = false;
  ChangeUnpacker record_;
};

}  // namespace keel::kv
