// Inserts the rows of a file into a table, in their order, so that a repetition adds none twice.
//
// A row with an id is inserted unless it exists, and then it must be equal. Rows without ids cannot
// be found again, so each transaction also stores how far the import has come, in a *receipt*. Its
// key comes from the first row that was imported, so the file may be renamed or piped. Its value
// has a checksum of the rows so far, so a changed file is not continued.
//
// One thread at a time may use it.
#pragma once

#include <cstdint>
#include <functional>
#include <optional>
#include <set>
#include <span>
#include <string>
#include <vector>

#include "api/keel/kv.pb.h"
#include "base/checksum.h"
#include "base/result.h"
#include "tools/keelctl/calls/calls.h"
#include "tools/keelctl/rows/row_reader.h"

namespace keel::ctl {

class RowImporter {
 public:
  struct Options {
    std::string table;
    std::string name;  // tells this import from earlier ones of the same rows
    std::function<void(const FileRow&)> on_refusal;
  };
  struct Counts {
    uint64_t read = 0;
    uint64_t imported = 0;
    uint64_t present = 0;  // before this run

    [[nodiscard]] uint64_t refused() const { return read - imported - present; }
  };
  RowImporter(CallsOptions calls, Options options);

  // Takes the next rows of the file, which should fit into one transaction. Of those without an
  // error, either all have ids, also in later calls, or none.
  Status Import(std::vector<FileRow> rows);
  // Follows the last rows.
  Status Finish() const;
  [[nodiscard]] const Counts& counts() const { return counts_; }
  // Returns whether this run has skipped rows because of a receipt.
  [[nodiscard]] bool has_continued() const { return earlier_read_ != 0; }

 private:
  struct Entry {
    FileRow row;
    uint64_t position = 0;  // among the rows of the file, from 1
    uint64_t checksum = 0;  // of the rows up to this one
    bool is_present = false;

    [[nodiscard]] bool is_wanted() const { return row.error.empty() && !is_present; }
  };
  struct Receipt {
    std::string key;
    uint64_t read = 0;  // the rows of the file that are done
    uint64_t checksum = 0;
    uint64_t imported = 0;
    std::set<uint64_t> refused_lines = {};  // the first ones

    [[nodiscard]] std::string ToJson() const;
    [[nodiscard]] static Result<Receipt> Parse(const mvccpb::KeyValue& stored);
  };

  [[nodiscard]] std::string ReceiptKeyOf(const FileRow& row) const;
  [[nodiscard]] Status RefuseOtherFile() const;
  [[nodiscard]] Status ExplainDenial(const Status& status) const;
  Status CheckTableHasRows();
  Status FindReceipt(std::span<const Entry> entries);
  Status Skip(Entry* entry);

  // Returns the stored key for each of `keys`, or nothing.
  [[nodiscard]] Result<std::vector<std::optional<mvccpb::KeyValue>>> Read(
      const std::vector<std::string>& keys);
  // Marks the entries whose ids exist, and returns whether there are any.
  [[nodiscard]] Result<bool> CompareWithStored(std::span<Entry> entries);
  [[nodiscard]] Receipt ReceiptAfter(std::span<const Entry> entries) const;
  Status Send(const api::TxnRequest& request);
  // Inserts all wanted entries, or none.
  Status Insert(std::span<const Entry> entries);
  Status Write(std::span<Entry> entries);

  const Options options_;
  Calls calls_;
  Counts counts_;
  StreamingChecksum checksum_;
  Receipt receipt_;            // it has no key until it is stored
  uint64_t earlier_read_ = 0;  // by earlier runs
};

}  // namespace keel::ctl
