#include "tools/keelctl/commands/snapshot_saver.h"

#include <algorithm>
#include <chrono>
#include <utility>

#include "client/cpp/core/raw.h"
#include "server/backup/etcd/bolt_reader.h"
#include "tools/keelctl/calls/interrupt.h"
#include "tools/keelctl/calls/methods.h"
#include "tools/keelctl/cli/progress.h"
#include "tools/keelctl/text/units.h"

namespace keel::ctl {
namespace {

// Limits the rate of a transfer by waiting after each piece. The member sends no faster than this
// side reads.
class Pace {
 public:
  explicit Pace(uint64_t bytes_per_s) : bytes_per_s_(bytes_per_s) {}
  void Wait(uint64_t bytes_so_far) const {
    if (bytes_per_s_ == 0) return;
    const auto due = std::chrono::microseconds(static_cast<int64_t>(
        1e6 * static_cast<double>(bytes_so_far) / static_cast<double>(bytes_per_s_)));
    interrupt::SleepUntil(began_ + due);
  }

 private:
  const uint64_t bytes_per_s_;
  const std::chrono::steady_clock::time_point began_ = std::chrono::steady_clock::now();
};

}  // namespace

Status ReceiveSnapshot(const SnapshotTransfer& transfer, SnapshotSaver* saver) {
  Calls::Metadata metadata;
  if (transfer.wants_chunks) metadata.emplace_back("keel-snapshot", "chunks");
  KEEL_ASSIGN_OR_RETURN(const auto stream, transfer.calls->Open(method::kSnapshot, metadata));
  // If the stream has ended, the loop finds out why.
  if (stream->Write(etcdserverpb::SnapshotRequest())) stream->CloseWrites();
  Progress progress(transfer.terminal, {.what = "saved", .write = [](double bytes) {
                                          return HumanBytes(static_cast<uint64_t>(bytes));
                                        }});
  const Pace pace(transfer.bytes_per_s);
  etcdserverpb::SnapshotResponse answer;
  // Without --command-timeout a snapshot may take any time, but the member must not be silent for
  // too long.
  const uint64_t silence_us =
      std::max<uint64_t>(transfer.calls->options().command_timeout_us, 30'000'000);
  while (true) {
    // ReadNext notices a signal only when no message is waiting.
    if (interrupt::StopRequested()) return Cancelled("interrupted; no file was saved");
    switch (ReadNext(stream.get(), &answer, silence_us)) {
      case ReadOutcome::kTimeout:
        return DeadlineExceeded("the member has stopped sending");
      case ReadOutcome::kInterrupted:
        return Cancelled("interrupted; no file was saved");
      case ReadOutcome::kEnded:
        KEEL_RETURN_IF_ERROR(stream->status());
        return saver->Finish();
      case ReadOutcome::kMessage:
        break;
    }
    KEEL_RETURN_IF_ERROR(saver->Add(answer));
    progress.SetTotal(saver->size_bytes() + answer.remaining_bytes());
    progress.Update(saver->size_bytes());
    pace.Wait(saver->size_bytes());
  }
}

SnapshotSaver::SnapshotSaver(std::unique_ptr<backup::ObjectWriter> file, Options options)
    : options_(std::move(options)), file_(std::move(file)) {}

Status SnapshotSaver::Add(const etcdserverpb::SnapshotResponse& answer) {
  if (size_bytes_ == 0 && writer_ == nullptr) KEEL_RETURN_IF_ERROR(Begin(answer));
  size_bytes_ += answer.blob().size();
  return NoteWrite(writer_ != nullptr ? writer_->AddChunk(answer.blob())
                                      : file_->Append(sum_.Add(answer.blob())));
}

Status SnapshotSaver::Finish() {
  if (writer_ != nullptr) return NoteWrite(writer_->Complete());
  if (size_bytes_ == 0) return DataLoss("the stream ended before its last chunk");
  KEEL_RETURN_IF_ERROR(sum_.Check());
  KEEL_RETURN_IF_ERROR(NoteWrite(file_->Append(sum_.sum())));
  return NoteWrite(file_->Complete());
}

Status SnapshotSaver::NoteWrite(Status written) {
  has_failed_ = !written.ok();
  return written;
}

Status SnapshotSaver::Begin(const etcdserverpb::SnapshotResponse& first) {
  if (backup::IsBoltFile(first.blob())) {
    if (!options_.keys.encrypts()) return {};
    return FailedPrecondition(
        "this server is etcd, and keelctl cannot encrypt its snapshots: remove --key-file");
  }
  writer_ = std::make_unique<backup::SnapshotWriter>(
      std::move(file_), backup::SnapshotWriter::Options{.cluster_id = first.header().cluster_id(),
                                                        .member_id = first.header().member_id(),
                                                        .saved_ms = options_.clock->WallMs(),
                                                        .keys = options_.keys,
                                                        .has_thread = true});
  return {};
}

}  // namespace keel::ctl
