#include "server/node/storage/record_writer.h"

#include <algorithm>
#include <utility>

#include "base/mutant.h"

namespace keel::node {

namespace {

constexpr size_t kFormerArchivesMax = 4;

}  // namespace

RecordWriter::RecordWriter(Options options, std::unique_ptr<MemberFiles> files)
    : options_(std::move(options)),
      files_(std::move(files)),
      newest_config_(files_->record().config),
      archive_(files_->record().archive) {}

void RecordWriter::SaveConfig(const raft::Position& base, std::string config, Task then) {
  if (KEEL_MUTANT(kMembersForgotten)) return std::move(then)();
  if (config == newest_config_ && !is_saving_ && !next_save_.has_value()) return std::move(then)();
  newest_config_ = config;
  if (!next_save_.has_value()) next_save_.emplace();
  next_save_->base = base;
  next_save_->config = std::move(config);
  next_save_->then.push_back(std::move(then));
  if (!is_saving_) BeginSave();
}

void RecordWriter::BeginSave() {
  is_saving_ = true;
  options_.roles.wal->Post(
      [this, save = *std::move(next_save_)]() mutable { TrySave(std::move(save)); });
  next_save_.reset();
}

void RecordWriter::TrySave(ConfigSave save) {
  MemberRecord record = files_->record();
  record.base = save.base;
  record.config = save.config;
  const Status status = files_->Save(record);
  if (status.code() == Code::kResourceExhausted) {
    options_.roles.wal->PostAfter(
        options_.full_disk_retry_us,
        [this, save = std::move(save)]() mutable { TrySave(std::move(save)); });
    return;
  }
  options_.roles.node->Post(
      [this, save = std::move(save), status]() mutable { OnSaved(&save, status); });
}

void RecordWriter::OnSaved(ConfigSave* save, const Status& status) {
  is_saving_ = false;
  if (is_stopped_) return;
  if (!status.ok()) return options_.on_failed(status);
  for (Task& then : save->then) std::move(then)();
  if (next_save_.has_value() && !is_saving_) BeginSave();
}

void RecordWriter::SaveVoided(std::vector<raft::Position> voided) {
  after_voided_.emplace_back();
  options_.log->Require([this, voided = std::move(voided)]() -> Status {
    MemberRecord record = files_->record();
    const std::vector<raft::Position> before = std::exchange(record.voided, voided);
    KEEL_RETURN_IF_ERROR(files_->Save(record));
    for (const raft::Position& entry : voided) {
      if (!options_.on_voided || std::ranges::find(before, entry) != before.end()) continue;
      options_.roles.node->Post([this, entry] { options_.on_voided(entry); });
    }
    options_.roles.node->Post([this] { OnVoidedSaved(); });
    return {};
  });
}

void RecordWriter::OnVoidedSaved() {
  std::vector<Task> waiting = std::move(after_voided_.front());
  after_voided_.pop_front();
  if (is_stopped_) return;
  for (Task& then : waiting) std::move(then)();
}

// One save runs at a time, so that a retry cannot overtake a later address.
void RecordWriter::SaveArchive(const std::string& address) {
  if (address == archive_ || std::exchange(is_saving_archive_, true)) return;
  archive_ = address;
  const auto change = [address](MemberRecord* record) {
    std::vector<std::string>& former = record->former_archives;
    std::erase(former, address);
    if (!record->archive.empty()) former.insert(former.begin(), record->archive);
    former.resize(address.empty() ? 0 : std::min(former.size(), kFormerArchivesMax));
    record->archive = address;
  };
  options_.roles.wal->Post(
      [this, change] { TryChange(change, [this] { is_saving_archive_ = false; }); });
}

void RecordWriter::SaveNeedsArchive(Task then) {
  options_.roles.wal->Post([this, then = std::move(then)]() mutable {
    TryChange([](MemberRecord* record) { record->needs_archive = true; }, std::move(then));
  });
}

void RecordWriter::TryChange(std::function<void(MemberRecord*)> change, Task then) {
  MemberRecord record = files_->record();
  change(&record);
  const Status status = files_->Save(record);
  if (status.code() == Code::kResourceExhausted) {
    options_.roles.wal->PostAfter(
        options_.full_disk_retry_us,
        [this, change, then = std::move(then)]() mutable { TryChange(change, std::move(then)); });
    return;
  }
  options_.roles.node->Post([this, status, then = std::move(then)]() mutable {
    if (is_stopped_) return;
    status.ok() ? std::move(then)() : options_.on_failed(status);
  });
}

// If the mark cannot be written, the next start only has to wait for a leader.
void RecordWriter::MarkStop(Index shown, Task done) {
  options_.roles.wal->Post([this, shown, done = std::move(done)]() mutable {
    (void)files_->MarkStop(shown);
    options_.roles.node->Post(std::move(done));
  });
}

}  // namespace keel::node
