// Prints a feed as JSON lines, each with the position from which a later feed can go on.
#include <unistd.h>

#include <algorithm>
#include <utility>

#include "kv/table/json.h"
#include "tools/keelctl/feed/sink.h"
#include "tools/keelctl/feed/sql_rows.h"
#include "tools/keelctl/output/json.h"
#include "tools/keelctl/rows/row_file.h"

namespace keel::ctl::feed {
namespace {

constexpr std::chrono::seconds kIdleCommitInterval(1);

std::string EndLine(JsonObject& line, const Position& position) {
  return line.Text("position", position.ToString()).End() + "\n";
}

class LineSink final : public Sink {
 public:
  LineSink(std::optional<Position> from, std::vector<std::string> tables)
      : tables_(std::move(tables)), position_(std::move(from)) {}

  Result<Start> Resume(const ReadHeadNow& read_head, const CheckTable& check) override {
    KEEL_ASSIGN_OR_RETURN(const Head head, read_head());
    for (const std::string& table : tables_) {
      KEEL_RETURN_IF_ERROR(check(table, /*is_new=*/!position_.has_value()));
    }
    if (!position_.has_value()) {
      KEEL_RETURN_IF_ERROR(Write({.begins_copy = true, .to = BeginCopy(head, tables_)}, {}));
    }
    if (position_->tables != HashTables(tables_) ||
        position_->cursor.value_or(RowKey()).table >= tables_.size()) {
      return FailedPrecondition(
          "the position belongs to other tables: name the same ones, or begin anew without --from");
    }
    if (!position_->IsInHistoryOf(head)) {
      return FailedPrecondition(
          "the cluster is not the one of this position, or was restored. The lines so far may be "
          "the only copy of lost writes: save them, and begin anew without --from");
    }
    return Start{.tables = tables_, .position = *position_};
  }

  Status Write(const Step& step, const std::function<void()>& /*meanwhile*/) override {
    std::string text;
    if (step.begins_copy) text = EndLine(JsonObject().Text("op", "reset"), step.to);
    Position at = position_.value_or(step.to);
    for (const Change& change : step.changes) {
      at.revision = change.revision - 1;
      at.changes = change.number;
      text += FormatChange(change, at);
    }
    at = step.to;
    for (const Change& row : step.page) {
      at.cursor = RowKey{row.key.table, row.key.key_part + '\0'};
      text += FormatChange(row, at);
    }
    const SteadyTime now = std::chrono::steady_clock::now();
    const bool is_due =
        step.to.revision != committed_ && now >= committed_at_ + kIdleCommitInterval;
    if (!step.to.cursor.has_value() && (!text.empty() || position_->cursor.has_value() || is_due)) {
      text +=
          EndLine(JsonObject().Text("op", "commit").Number("revision", step.to.revision), step.to);
      committed_ = step.to.revision;
      committed_at_ = now;
    }
    position_ = step.to;
    // Unlike the terminal, this notices a closed pipe or a full disk.
    return WriteWhole(STDOUT_FILENO, text);
  }

  Result<std::optional<SteadyTime>> WatchOtherFeed() override {
    return std::optional<SteadyTime>();
  }

 private:
  [[nodiscard]] std::string FormatChange(const Change& change, const Position& at) const {
    JsonObject line;
    line.Text("op", change.value.has_value() ? "put" : "delete")
        .Text("table", tables_[change.key.table])
        .Text("id", ToSqlId(change.key.key_part))
        .Number("revision", change.revision);
    if (!change.value.has_value()) return EndLine(line, at);
    if (!kv::JsonFields::Parse(*change.value).ok()) {
      return EndLine(line.Text("unparsed", ToSqlText(*change.value)), at);
    }
    // JSON has line breaks only as white space.
    std::string json = *change.value;
    std::ranges::replace_if(json, [](char c) { return c == '\n' || c == '\r'; }, ' ');
    return EndLine(line.Raw("data", json), at);
  }

  const std::vector<std::string> tables_;
  std::optional<Position> position_;
  int64_t committed_ = 0;  // the revision of the last commit line
  SteadyTime committed_at_ = SteadyTime::min();
};

}  // namespace

std::unique_ptr<Sink> MakeLineSink(std::optional<Position> from, std::vector<std::string> tables) {
  return std::make_unique<LineSink>(std::move(from), std::move(tables));
}

}  // namespace keel::ctl::feed
