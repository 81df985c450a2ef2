#include "tools/keelctl/rows/row_importer.h"

#include <algorithm>
#include <array>
#include <utility>

#include "api/errors/list.h"
#include "base/bytes.h"
#include "base/document/value.h"
#include "base/numbers.h"
#include "keel/table_row.h"
#include "keel/types.h"
#include "tools/keelctl/calls/methods.h"
#include "tools/keelctl/output/json.h"
#include "tools/keelctl/output/printer.h"
#include "tools/keelctl/text/go_text.h"

namespace keel::ctl {
namespace {

constexpr std::string_view kReceiptsPrefix = "__keel/imports/";
constexpr size_t kReceiptLinesMax = 100;
constexpr int kImportAttemptsMax = 3;

CallsOptions WithImportSession(CallsOptions options) {
  options.exactly_once = true;
  options.command_timeout_us = std::max(options.command_timeout_us, kBulkTimeoutUs);
  return options;
}

// Returns whether a transaction with other or fewer rows may succeed.
bool IsAboutSomeRow(const Status& status) {
  constexpr std::array kReasons = {ApiError::kBadRow, ApiError::kNotUnique, ApiError::kKeyExists,
                                   ApiError::kKeyTooLong, ApiError::kOverBudget};
  return keel::IsTooLarge(status) ||
         std::ranges::any_of(kReasons, [&](ApiError reason) { return HasReason(status, reason); });
}

// Ignores space, escapes and the order of fields.
bool IsSameRow(const std::string& stored, const std::string& wanted) {
  if (stored == wanted) return true;
  const auto one = document::ParseJson(stored, {.values_max = stored.size()});
  const auto other = document::ParseJson(wanted, {.values_max = wanted.size()});
  return one.ok() && other.ok() && document::ToJson(*one) == document::ToJson(*other);
}

}  // namespace

RowImporter::RowImporter(CallsOptions calls, Options options)
    : options_(std::move(options)), calls_(WithImportSession(std::move(calls))) {}

// ---- receipts ----

std::string RowImporter::Receipt::ToJson() const {
  JsonArray lines;
  for (const uint64_t line : refused_lines) lines.Add(std::to_string(line));
  return JsonObject()
      .Unsigned("read", read)
      .Unsigned("checksum", checksum)
      .Unsigned("imported", imported)
      .Raw("refused_lines", lines.End())
      .End();
}

Result<RowImporter::Receipt> RowImporter::Receipt::Parse(const mvccpb::KeyValue& stored) {
  const document::Value json = document::ParseJson(stored.value()).value_or(document::Value());
  const auto number = [](const document::Value* value) {
    return value == nullptr ? 0 : ParseNumber<uint64_t>(value->text).value_or(0);
  };
  Receipt receipt{.key = stored.key(),
                  .read = number(json.Find("read")),
                  .checksum = number(json.Find("checksum")),
                  .imported = number(json.Find("imported"))};
  const document::Value* const lines = json.Find("refused_lines");
  if (lines == nullptr || receipt.read == 0)
    return DataLoss(Quote(stored.key()) + " is no receipt of an import: choose another --name");
  for (const document::Value& line : lines->items) receipt.refused_lines.insert(number(&line));
  return receipt;
}

std::string RowImporter::ReceiptKeyOf(const FileRow& row) const {
  return std::string(kReceiptsPrefix) + options_.table + "/" +
         HexNumber(Checksum(HexNumber(row.digest) + options_.name));
}

Status RowImporter::RefuseOtherFile() const {
  return FailedPrecondition(
      "an earlier import has given ids to " + std::to_string(receipt_.imported) +
      " rows of a file that begins like this one, but then differs, so this import could add them "
      "twice: put only the missing rows into a file, or add --name NEW_NAME to import all as new");
}

Status RowImporter::ExplainDenial(const Status& status) const {
  if (status.code() != Code::kPermissionDenied) return status;
  return DescribeWithContext(
      status, "to assign ids, the user must be allowed to read and write the table and " +
                  std::string(kReceiptsPrefix) + options_.table + "/");
}

// Only the user knows whether the rows were retired, or were deleted to be imported again.
Status RowImporter::CheckTableHasRows() {
  pb::RangeRequest request;
  request.set_key(options_.table + "/");
  request.set_range_end(PrefixEnd(request.key()));
  request.set_keys_only(true);
  request.set_limit(1);
  const auto first = calls_.Any<pb::RangeResponse>(method::kRange, request, {.is_read = true});
  KEEL_RETURN_IF_ERROR(ExplainDenial(first.status()));
  if (first->kvs_size() > 0 || receipt_.imported == 0) return {};
  return FailedPrecondition(
      "an earlier import has added " + std::to_string(receipt_.imported) +
      " rows of this file, but the table is empty now. To import them all again, add --name "
      "NEW_NAME. If they were retired, put only the new rows into a file");
}

// The first rows may have been refused, and corrected since, so each row may be the one.
Status RowImporter::FindReceipt(std::span<const Entry> entries) {
  std::vector<std::string> keys;
  for (const Entry& entry : entries) keys.push_back(ReceiptKeyOf(entry.row));
  const auto found = Read(keys);
  KEEL_RETURN_IF_ERROR(ExplainDenial(found.status()));
  for (size_t i = 0; i < entries.size(); ++i) {
    if (!(*found)[i].has_value()) continue;
    KEEL_ASSIGN_OR_RETURN(receipt_, Receipt::Parse(*(*found)[i]));
    earlier_read_ = receipt_.read;
    return entries[i].position <= earlier_read_ ? CheckTableHasRows() : RefuseOtherFile();
  }
  return {};
}

Status RowImporter::Skip(Entry* entry) {
  FileRow& row = entry->row;
  const bool may_be_listed = receipt_.refused_lines.size() < kReceiptLinesMax ||
                             row.line <= *receipt_.refused_lines.rbegin();
  if (may_be_listed ? receipt_.refused_lines.contains(row.line) : !row.error.empty()) {
    if (row.error.empty()) row.error = "an earlier run has refused this row";
    options_.on_refusal(row);
  }
  if (entry->position < earlier_read_) return {};
  counts_.present = receipt_.imported;
  // The rows after this one get a new attempt.
  std::erase_if(receipt_.refused_lines, [&](uint64_t line) { return line > row.line; });
  return entry->checksum == receipt_.checksum ? Status() : RefuseOtherFile();
}

RowImporter::Receipt RowImporter::ReceiptAfter(std::span<const Entry> entries) const {
  Receipt receipt = receipt_;
  for (const Entry& entry : entries) {
    if (!entry.is_wanted()) {
      if (receipt.refused_lines.size() < kReceiptLinesMax)
        receipt.refused_lines.insert(entry.row.line);
      continue;
    }
    if (receipt.key.empty()) receipt.key = ReceiptKeyOf(entry.row);
    receipt.read = entry.position;
    receipt.checksum = entry.checksum;
    ++receipt.imported;
  }
  return receipt;
}

// ---- calls ----

Result<std::vector<std::optional<mvccpb::KeyValue>>> RowImporter::Read(
    const std::vector<std::string>& keys) {
  api::TxnRequest request;
  request.set_mode(api::TxnRequest::PREVIEW);  // it allows more reads than max-txn-ops
  for (const std::string& key : keys) request.add_success()->mutable_request_query()->set_key(key);
  KEEL_ASSIGN_OR_RETURN(const auto reply,
                        calls_.Any<api::TxnResponse>(method::kKeelTxn, request, {.is_read = true}));
  if (reply.responses_size() != request.success_size()) return Internal("the reply is incomplete");
  std::vector<std::optional<mvccpb::KeyValue>> found;
  for (const api::ResponseOp& response : reply.responses()) {
    const auto& rows = response.response_query().rows();
    found.push_back(rows.empty() ? std::nullopt : std::optional(rows[0]));
  }
  return found;
}

Result<bool> RowImporter::CompareWithStored(std::span<Entry> entries) {
  std::vector<Entry*> wanted;
  std::vector<std::string> keys;
  for (Entry& entry : entries) {
    if (!entry.is_wanted() || !entry.row.id.has_value()) continue;
    wanted.push_back(&entry);
    keys.push_back(options_.table + "/" + RowId(*entry.row.id).key_part());
  }
  const auto found = Read(keys);
  // The stored rows are too large for one reply, so the caller goes on with fewer.
  if (keys.size() > 1 && ErrorKindOf(found.status()) == ErrorKind::kInvalidArgument) return false;
  KEEL_RETURN_IF_ERROR(found.status());
  for (size_t i = 0; i < wanted.size(); ++i) {
    if (!(*found)[i].has_value()) continue;
    FileRow& row = wanted[i]->row;
    wanted[i]->is_present = IsSameRow((*found)[i]->value(), row.value);
    if (!wanted[i]->is_present)
      row.error = "the table has a different row with the id " + Quote(row.id.value_or(""));
  }
  return std::ranges::any_of(*found, [](const auto& stored) { return stored.has_value(); });
}

// A second execution changes nothing, because the ids or the receipt refuse it.
Status RowImporter::Send(const api::TxnRequest& request) {
  for (int attempt = 1;; ++attempt) {
    const Status status = calls_.Any<api::TxnResponse>(method::kKeelTxn, request).status();
    const bool is_unknown =
        keel::IsOutcomeUnknown(status) || HasReason(status, ApiError::kSessionAnswerDropped);
    if (!is_unknown || attempt == kImportAttemptsMax) return status;
  }
}

Status RowImporter::Insert(std::span<const Entry> entries) {
  api::TxnRequest request;
  request.set_mode(api::TxnRequest::STEPS);
  const auto first = std::ranges::find_if(entries, &Entry::is_wanted);
  Receipt receipt = ReceiptAfter(entries);
  const bool needs_receipt = first != entries.end() && !first->row.id.has_value();
  if (needs_receipt) {
    // Steps have no conditions. These bounds hold only if nobody else has continued the import.
    api::AddRequest* const add = request.add_success()->mutable_request_add();
    add->set_key(receipt.key + "/imported");
    add->set_delta(static_cast<int64_t>(receipt.imported - receipt_.imported));
    add->set_min(static_cast<int64_t>(receipt.imported));
    add->set_max(add->min());
    api::PutRequest* const put = request.add_success()->mutable_request_put();
    put->set_key(receipt.key);
    put->set_value(receipt.ToJson());
  }
  for (const Entry& entry : entries) {
    if (!entry.is_wanted()) continue;
    api::InsertRequest* const insert = request.add_success()->mutable_request_insert();
    insert->set_table(options_.table);
    insert->set_value(entry.row.value);
    if (entry.row.id.has_value()) insert->set_id(RowId(*entry.row.id).key_part());
  }
  const Status status = first == entries.end() ? Status() : Send(request);
  if (keel::IsOutOfBounds(status)) {
    KEEL_ASSIGN_OR_RETURN(const auto stored, Read({receipt.key}));
    if (!stored[0].has_value() || stored[0]->value() != receipt.ToJson())
      return Aborted("another import of the same rows is running: wait until it has ended");
  } else if (!status.ok()) {
    return needs_receipt ? ExplainDenial(status) : status;
  }
  counts_.imported += receipt.imported - receipt_.imported;
  // With ids, nothing is stored, and only the difference above counts.
  if (!needs_receipt) receipt.key = receipt_.key;
  receipt_ = std::move(receipt);
  return {};
}

// A refusal fails the whole transaction, so this finds the refused rows by halving.
Status RowImporter::Write(std::span<Entry> entries) {
  const Status status = Insert(entries);
  if (status.ok()) {
    for (const Entry& entry : entries) {
      if (entry.is_present) ++counts_.present;
      if (!entry.row.error.empty()) options_.on_refusal(entry.row);
    }
    return {};
  }
  if (!IsAboutSomeRow(status)) return status;
  if (HasReason(status, ApiError::kKeyExists)) {
    KEEL_ASSIGN_OR_RETURN(const bool has_found, CompareWithStored(entries));
    if (has_found) return Write(entries);
  }
  if (entries.size() == 1) {
    entries[0].row.error = DescribeFailure(status);
    return Write(entries);
  }
  KEEL_RETURN_IF_ERROR(Write(entries.first(entries.size() / 2)));
  return Write(entries.subspan(entries.size() / 2));
}

Status RowImporter::Import(std::vector<FileRow> rows) {
  std::vector<Entry> entries;
  bool needs_ids = false;
  for (FileRow& row : rows) {
    needs_ids |= row.error.empty() && !row.id.has_value();
    checksum_.Append(HexNumber(row.digest));
    entries.push_back({std::move(row), ++counts_.read, checksum_.Digest()});
  }
  if (needs_ids && receipt_.key.empty()) KEEL_RETURN_IF_ERROR(FindReceipt(entries));
  std::span<Entry> rest = entries;
  for (; !rest.empty() && rest.front().position <= earlier_read_; rest = rest.subspan(1))
    KEEL_RETURN_IF_ERROR(Skip(&rest.front()));
  return Write(rest);
}

Status RowImporter::Finish() const {
  return counts_.read < earlier_read_ ? RefuseOtherFile() : Status();
}

}  // namespace keel::ctl
