#include "tools/keelctl/feed/feed.h"

#include <utility>

#include "base/text.h"
#include "tools/keelctl/calls/interrupt.h"
#include "tools/keelctl/text/units.h"

namespace keel::ctl::feed {
namespace {

using std::chrono::steady_clock;

// Longer rounds would cost the database less, and add to the lag.
constexpr std::chrono::milliseconds kRoundInterval(100);
constexpr std::chrono::seconds kRetryInterval(1);
constexpr std::chrono::seconds kPatience(30);

bool MayPass(const Status& failure) {
  return failure.code() == Code::kUnavailable || failure.code() == Code::kDeadlineExceeded ||
         failure.code() == Code::kResourceExhausted ||
         keel::ErrorKindOf(failure) == keel::ErrorKind::kUnavailable;
}

// The failure leads back to Sink::Resume, which decides what becomes of the delivered rows.
Status CheckHistory(const Position& position, const Head& head) {
  if (position.IsInHistoryOf(head)) return {};
  return Aborted("the cluster was replaced");
}

}  // namespace

Feed::Feed(Calls* calls, Sink* sink, Terminal* terminal, Options options)
    : calls_(*calls),
      sink_(*sink),
      terminal_(*terminal),
      options_(std::move(options)),
      pages_(calls) {}

std::optional<double> Feed::LagSeconds() const {
  if (!has_resumed_) return std::nullopt;
  return std::chrono::duration<double>(steady_clock::now() - current_at_.load()).count();
}

Status Feed::Run() {
  while (true) {
    Status status = Follow();
    progress_.reset();
    if (status.code() == Code::kAborted) continue;
    if (status.code() == Code::kAlreadyExists) {
      status = AwaitOtherFeed();
      if (status.ok() && !IsDone()) continue;
    }
    if (interrupt::StopRequested()) return Cancelled("interrupted");
    if (!MayPass(status)) return status;
    if (!failing_since_.has_value()) failing_since_ = steady_clock::now();
    // Before the first success, the cause is more likely a wrong address than an outage.
    const bool may_give_up = options_.is_once || !has_resumed_;
    if (may_give_up && steady_clock::now() >= *failing_since_ + kPatience) return status;
    Report("Trying again: " + DescribeFailure(status));
    interrupt::SleepUntil(steady_clock::now() + kRetryInterval);
  }
}

Status Feed::AwaitOtherFeed() {
  while (!IsDone()) {
    KEEL_ASSIGN_OR_RETURN(const std::optional<SteadyTime> current_at, sink_.WatchOtherFeed());
    if (!current_at.has_value()) break;
    current_at_ = *current_at;
    Report("Another feed writes to this schema. This one waits, and takes over when it stops.");
  }
  return {};
}

Status Feed::Follow() {
  const ReadHeadNow read_head = [&] { return ReadHead(calls_, options_.first_table); };
  // Resume reads under the sink's lock, so a feed that is cut off from Keel would delay a second
  // one.
  KEEL_RETURN_IF_ERROR(read_head().status());
  KEEL_ASSIGN_OR_RETURN(Sink::Start start, sink_.Resume(read_head, options_.check_table));
  tables_ = std::move(start.tables);
  position_ = std::move(start.position);
  resumed_at_ = steady_clock::now();
  if (start.current_at.has_value()) current_at_ = std::min(*start.current_at, resumed_at_);
  has_resumed_ = true;
  std::optional<ChangeStream> stream(std::in_place, &calls_, tables_, position_);
  while (true) {
    const SteadyTime began = steady_clock::now();
    const Status status = RunRound(*stream);
    if (status.code() == Code::kOutOfRange) {
      progress_.reset();
      Report("Copying all rows again, because " + DescribeFailure(status) + ".");
      KEEL_ASSIGN_OR_RETURN(const Head head, read_head());
      KEEL_RETURN_IF_ERROR(CheckHistory(position_, head));
      const Step step{.begins_copy = true, .to = BeginCopy(head, tables_)};
      stream.emplace(&calls_, tables_, step.to);
      KEEL_RETURN_IF_ERROR(Write(step, *stream));
      continue;
    }
    KEEL_RETURN_IF_ERROR(status);
    if (position_.cursor.has_value()) continue;
    progress_.reset();
    const std::string names = Join(tables_, ", ");
    Report(options_.is_once ? "Delivered " + names + " up to revision " +
                                  std::to_string(position_.revision) + "."
                            : "Following " + names + ".");
    if (options_.is_once) return {};
    interrupt::SleepUntil(began + kRoundInterval);
  }
}

Status Feed::RunRound(ChangeStream& stream) {
  const SteadyTime began = steady_clock::now();
  is_copying_ = position_.cursor.has_value();
  Page page;
  if (is_copying_) {
    if (!progress_.has_value()) {
      progress_.emplace(&terminal_, Progress::Options{.what = "copied", .write = HumanCount});
      copied_rows_ = 0;
    }
    KEEL_ASSIGN_OR_RETURN(
        page, pages_.Read(tables_[position_.cursor->table], position_.cursor->key_part));
    progress_->Update(copied_rows_ += page.rows.size());
  } else {
    KEEL_ASSIGN_OR_RETURN(page.head, ReadHead(calls_, options_.first_table));
  }
  const int64_t target = page.head.revision;
  KEEL_RETURN_IF_ERROR(CheckHistory(position_, page.head));
  while (true) {
    Step step{.to = position_};
    KEEL_ASSIGN_OR_RETURN(step.to.revision, stream.Take(target, &step.changes));
    step.to.changes = 0;
    KeepNewChanges(&step.changes);
    if (step.to.revision < target) {
      KEEL_RETURN_IF_ERROR(Write(step, stream));
      continue;
    }
    if (is_copying_) AddPage(std::move(page), &step);
    if (!step.to.cursor.has_value()) step.current_at = began;
    return Write(step, stream);
  }
}

void Feed::KeepNewChanges(std::vector<Change>* changes) const {
  if (position_.cursor.has_value()) {
    std::erase_if(*changes, [&](const Change& change) { return change.key >= *position_.cursor; });
  }
  for (size_t i = 0; i < changes->size(); ++i) {
    const bool continues = i > 0 && (*changes)[i - 1].revision == (*changes)[i].revision;
    (*changes)[i].number = continues ? (*changes)[i - 1].number + 1 : 1;
  }
  std::erase_if(*changes, [&](const Change& change) {
    return change.revision == position_.revision + 1 && change.number <= position_.changes;
  });
}

void Feed::AddPage(Page page, Step* step) const {
  const size_t table = position_.cursor->table;
  for (mvccpb::KeyValue& row : page.rows) {
    step->page.push_back({.key = {table, std::move(*row.mutable_key())},
                          .revision = row.mod_revision(),
                          .value = std::move(*row.mutable_value())});
  }
  step->to.cursor = page.next.has_value() ? RowKey{table, *page.next} : RowKey{table + 1, ""};
  if (step->to.cursor->table == tables_.size()) step->to.cursor.reset();
}

Status Feed::Write(const Step& step, ChangeStream& stream) {
  KEEL_RETURN_IF_ERROR(sink_.Write(step, [&] { stream.Collect(); }));
  position_ = step.to;
  if (step.current_at.has_value()) current_at_ = *step.current_at;
  is_copying_ = position_.cursor.has_value();
  failing_since_.reset();
  return {};
}

// A service must not fill its log with the same line.
void Feed::Report(const std::string& line) {
  if (std::exchange(last_report_, line) != line) terminal_.Note(line);
}

}  // namespace keel::ctl::feed
