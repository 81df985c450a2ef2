#include "server/backup/rehearsal/archive_probe.h"

#include <chrono>
#include <future>
#include <thread>
#include <utility>
#include <variant>

#include "api/keel/console.pb.h"
#include "base/coding.h"
#include "base/crypto/crypt.h"
#include "base/numbers.h"
#include "server/backup/archive/find.h"
#include "server/backup/rehearsal/rehearsal.h"
#include "server/backup/s3/address.h"

namespace keel::server {

namespace {

constexpr uint64_t kProbePollUs = 250'000;
// This outlasts the retries of a request to S3, so that the operator sees their error.
constexpr uint64_t kProbeTimeoutMs = 50'000;
constexpr std::chrono::milliseconds kProbePause(100);
constexpr size_t kProbeErrorBytesMax = 1'000;

Status ProbeIsBusy() {
  return FailedPrecondition(
      "another address is being tried: repeat the command in a minute. If this lasts, the mount of "
      "that address hangs");
}

std::string ExplainProbeFailure(const Status& why) {
  if (why.code() == Code::kCancelled) return "the address did not answer in time";
  return std::string(why.message().substr(0, kProbeErrorBytesMax));
}

Status MemberFailedProbe(const std::string& name, const std::string& why) {
  return FailedPrecondition("member " + name + " cannot use this archive: " + why);
}

// Calls `start` with a callback, and waits for the value that the callback gets.
template <class Value, class Start>
Value AwaitCallback(const std::atomic<bool>& is_stopping, const Start& start) {
  const auto promise = std::make_shared<std::promise<Value>>();
  std::future<Value> future = promise->get_future();
  start([promise](Value value) { promise->set_value(std::move(value)); });
  while (future.wait_for(kProbePause) != std::future_status::ready) {
    if (is_stopping) return Cancelled("the member is stopping");
  }
  return future.get();
}

}  // namespace

Status CheckArchiveWritable(backup::ObjectStore* archive, NodeId member, const Clock& clock) {
  const std::string name =
      ".check-" + HexNumber(member.value()) + "-" + std::to_string(clock.WallMs());
  KEEL_RETURN_IF_ERROR(archive->Put(name, ""));
  (void)archive->Remove({&name, 1});  // a bucket with object lock keeps it
  return {};
}

void ArchiveProbe::Start(Environment environment) {
  environment_ = std::move(environment);
  environment_.executor->Post([this] { Poll(); });
}

ArchiveProbe::Verdict ArchiveProbe::verdict() const {
  const MutexLock lock(&mutex_);
  return verdict_;
}

bool ArchiveProbe::IsOver() const {
  return is_stopping_ || environment_.clock->MonotonicMs() >= deadline_ms_;
}

std::string ArchiveProbe::Announced() const {
  return environment_.node->view()->settings().TextOr(kv::Setting::kArchiveProbe, "");
}

// After a disaster, --restore-from looks at its own address and at that of --archive. From there,
// the note of a move leads on, but a cluster leaves one only where it has a base.
Status ArchiveProbe::CheckRestoreFinds(const std::string& address) const {
  const std::string& source = environment_.restore_from_flag;
  if (source.empty() || backup::IsSameAddress(address, source) ||
      backup::IsSameAddress(address, environment_.archive_flag) ||
      !RecordedArchive(*environment_.node->view()).catalogue.bases.empty()) {
    return {};
  }
  return FailedPrecondition(
      "after a disaster, its --restore-from would bring back the old data in " + source +
      ". Restart the members one by one without that flag, or with --archive=" + address);
}

// The cluster may have archived to this address before.
Status ArchiveProbe::CheckKeys(const Probe& probe, backup::ObjectStore* archive) const {
  KEEL_ASSIGN_OR_RETURN(const backup::Histories found,
                        backup::ReadHistories(archive, environment_.key_file));
  for (const backup::Manifest& head : found.heads) {
    if (environment_.recovery_key_path.empty()) {
      KEEL_RETURN_IF_ERROR(backup::CheckKey(head.catalogue, environment_.key_file)
                               .WithContext("all members need the same --archive-key-file"));
    } else if (probe.encrypts == head.catalogue.key.IsNone()) {
      return FailedPrecondition(std::string("the cluster's backups there are ") +
                                (probe.encrypts ? "plain" : "encrypted") +
                                ", and an archive cannot have both kinds: choose another address");
    }
  }
  return {};
}

// The listing comes before the write, because some servers create a missing bucket for a write.
Result<std::unique_ptr<backup::ObjectStore>> ArchiveProbe::OpenAndCheck(const Probe& probe) {
  KEEL_RETURN_IF_ERROR(backup::CheckArchiveIsOutside(probe.address, environment_.data_dir));
  KEEL_RETURN_IF_ERROR(CheckRestoreFinds(probe.address));
  const auto view = environment_.node->view();
  const std::string& key_path = environment_.recovery_key_path;
  if (key_path.empty() && !environment_.key_file.encrypts() &&
      view->settings().TextOr(kv::Setting::kArchive, "").empty() &&
      !view->settings().TextOr(kv::Setting::kArchiveEncrypted, "").empty()) {
    return FailedPrecondition(
        "the cluster's earlier backups were encrypted: give all members --archive-key-file. To go "
        "on without encryption, run `keelctl settings reset archive` first");
  }
  if (probe.encrypts && !key_path.empty() && environment_.disk->Exists(key_path).value_or(false)) {
    return FailedPrecondition("its host still has " + key_path +
                              ", with which a thief could read all later backups: keep the "
                              "recovery key away from the members' hosts, and delete that file");
  }
  deadline_ms_ = environment_.clock->MonotonicMs() + kProbeTimeoutMs;
  const backup::StoreEnvironment access{environment_.disk, environment_.clock,
                                        [this] { return IsOver(); }};
  KEEL_ASSIGN_OR_RETURN(const auto place, backup::OpenStore(probe.address, access));
  auto archive = backup::FolderOfCluster(*place, environment_.node->cluster_id());
  KEEL_RETURN_IF_ERROR(archive->Prepare());
  KEEL_RETURN_IF_ERROR(CheckKeys(probe, archive.get()));
  KEEL_RETURN_IF_ERROR(
      CheckArchiveWritable(archive.get(), environment_.node->id(), *environment_.clock));
  return archive;
}

// ---- the probe of another member ----

void ArchiveProbe::Poll() {
  environment_.executor->PostAfter(kProbePollUs, [this] { Poll(); });
  const std::string text = Announced();
  const size_t space = text.find(' ');
  if (space == std::string::npos || space + 3 > text.size() || !environment_.node->holds_state())
    return;
  const Probe probe{.id = text.substr(0, space),
                    .encrypts = text[space + 1] == '1',
                    .address = text.substr(space + 3)};
  if (probe.id == verdict().id) return;
  const Status joined = Join(probe);
  const MutexLock lock(&mutex_);
  verdict_ = {.id = probe.id, .error = joined.ok() ? "" : ExplainProbeFailure(joined)};
}

Status ArchiveProbe::Join(const Probe& probe) {
  KEEL_ASSIGN_OR_RETURN(const auto archive, OpenAndCheck(probe));
  const Result<std::string> marker = archive->Get(probe.marker());
  if (marker.status().code() == Code::kNotFound) {
    return NotFound(
        "it does not see a file that another member has written there: all members must mount the "
        "same directory, or use the same AWS_ENDPOINT_URL");
  }
  KEEL_RETURN_IF_ERROR(marker.status());
  if (*marker == Hmac(environment_.key_file.current().bytes, probe.marker())) return {};
  return FailedPrecondition(
      std::string("all members need the same --archive-key-file, and this one has ") +
      (environment_.key_file.encrypts() ? "another key than the member that asks" : "none") +
      "; a member reads the file at its start");
}

// ---- this member's own probe ----

void ArchiveProbe::Run(const std::string& address, bool encrypts,
                       OnceCallback<Result<Names>> done) {
  if (!backup::IsUrl(address) && !address.starts_with('/')) {
    return std::move(done)(
        InvalidArgument("invalid address: want s3://BUCKET/PREFIX, or the absolute path of a "
                        "shared directory; `keelctl settings reset archive` ends the backups"));
  }
  if (Status bad = backup::CheckAddress(address); !bad.ok()) return std::move(done)(std::move(bad));
  if (is_busy_.exchange(true)) return std::move(done)(ProbeIsBusy());
  environment_.executor->Post([this, address, encrypts, done = std::move(done)]() mutable {
    Result<Names> unreached = Lead(address, encrypts);
    is_busy_ = false;
    std::move(done)(std::move(unreached));
  });
}

Result<ArchiveProbe::Names> ArchiveProbe::Lead(const std::string& address, bool encrypts) {
  KEEL_ASSIGN_OR_RETURN(const std::string random, RandomBytes(sizeof(uint64_t)));
  const Probe probe{
      .id = HexNumber(DecodeFixed64(random.data())), .encrypts = encrypts, .address = address};
  const std::string marker = probe.marker();
  const auto archive = OpenAndCheck(probe);
  const Status marked =
      archive.ok() ? (*archive)->Put(marker, Hmac(environment_.key_file.current().bytes, marker))
                   : archive.status();
  if (!marked.ok()) return MemberFailedProbe(environment_.name, ExplainProbeFailure(marked));
  Result<Names> unreached = AskVoters(probe);
  if (Announced().starts_with(probe.id)) (void)Announce("");
  (void)(*archive)->Remove({&marker, 1});
  return unreached;
}

Status ArchiveProbe::Announce(const std::string& text) {
  const kv::SettingsOp op{{{kv::Setting::kArchiveProbe, kv::SettingAction::kSet, text}}};
  return AwaitCallback<Status>(is_stopping_, [&](const auto& done) {
    environment_.node->Propose(
        {.command = Payload::Of(kv::EncodeClusterCommand(op)),
         .essential = true,
         .done = [done](const node::ProposalOutcome& outcome) {
           done(std::holds_alternative<node::Applied>(outcome)
                    ? Status()
                    : Unavailable("the other members could not be asked: repeat the command"));
         }});
  });
}

Result<ArchiveProbe::Names> ArchiveProbe::AskVoters(const Probe& probe) {
  KEEL_RETURN_IF_ERROR(Announce(probe.id + (probe.encrypts ? " 1 " : " 0 ") + probe.address));
  const node::NodeStatus status = environment_.node->status();
  Names unreached;
  for (const node::MemberInfo& member : status.membership->members()) {
    if (member.id == status.id || !status.config->IsVoter(member.id)) continue;
    KEEL_ASSIGN_OR_RETURN(const bool is_reached, AwaitVoter(member, probe));
    if (!is_reached) unreached.push_back(member.name);
  }
  return unreached;
}

Result<bool> ArchiveProbe::AwaitVoter(const node::MemberInfo& voter, const Probe& probe) {
  // A busy member may miss one probe.
  constexpr int kMissedProbesMax = 3;
  for (int missed = 0; !IsOver(); std::this_thread::sleep_for(kProbePause)) {
    if (missed == kMissedProbesMax) return false;
    if (!Announced().starts_with(probe.id)) return ProbeIsBusy();
    const auto encoded = AwaitCallback<Result<std::string>>(
        is_stopping_, [&](const auto& done) { environment_.fetch_report(voter, done); });
    missed = encoded.ok() ? 0 : missed + 1;
    api::MemberReport report;
    if (!encoded.ok() || !report.ParseFromString(*encoded)) continue;
    if (report.archive_probe().id() != probe.id) continue;
    if (report.archive_probe().error().empty()) return true;
    return MemberFailedProbe(voter.name, report.archive_probe().error());
  }
  return MemberFailedProbe(voter.name,
                           "it gave no result in time: check its way to the address, and that it "
                           "has caught up");
}

}  // namespace keel::server
