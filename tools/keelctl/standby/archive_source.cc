// The archive of a Keel cluster as a source. An archive has commands, and a standby needs their
// effects. So the commands are applied to a store in the work directory, which is then read.
#include <chrono>
#include <utility>

#include "base/fs/posix_file_system.h"
#include "net/io/system_clock.h"
#include "server/restore/archive_follower.h"
#include "tools/keelctl/calls/interrupt.h"
#include "tools/keelctl/standby/source.h"

namespace keel::ctl {
namespace {

constexpr std::chrono::milliseconds kArchivePollInterval(100);
constexpr size_t kArchivedBytesMax = size_t{1} << 20;

class ArchiveSource final : public Source {
 public:
  explicit ArchiveSource(ArchiveSourceOptions options)
      : follower_({.files = &files_,
                   .clock = &clock_,
                   .key = options.key,
                   .data_dir = options.work_directory + "/keelctl-standby-store",
                   .on_progress =
                       [](const restore::RestoreOptions::Progress& /*at*/) {
                         return interrupt::StopRequested() ? Cancelled("interrupted") : Status();
                       }},
                  std::move(options.archive)) {}

  Result<uint64_t> ReadId() override { return follower_.ReadClusterId(); }

  Result<Image> ReadImage(bool /*resumes*/) override {
    follower_.Close();
    KEEL_RETURN_IF_ERROR(follower_.Advance(Revision()).status());
    KEEL_ASSIGN_OR_RETURN(restore::StoreImage contents, restore::ImageOf(follower_.view()));
    return Image{.contents = std::move(contents), .is_repeatable = true};
  }

  // Leases and users are read from the store, so it must be at the end of the archive.
  Result<Head> ReadHead(Revision next) override {
    if (follower_.is_open() && next < follower_.oldest()) follower_.Close();
    for (bool has_more = true; has_more;) {
      if (interrupt::StopRequested()) return Cancelled("interrupted");
      KEEL_ASSIGN_OR_RETURN(has_more, follower_.Advance(next));
      KEEL_RETURN_IF_ERROR(follower_.Reclaim(next.Prev()));
      // The store must not pile up changes that the cluster has freed.
      const kv::StoreState& state = follower_.store().state();
      if (has_more && state.compacted > next)
        return Head{.revision = state.revision, .is_partial = true};
    }
    return Head{.revision = follower_.store().state().revision,
                .time_ms = follower_.complete_at_ms()};
  }

  Result<kv::SourceUpdate> ReadChanges(Revision next) override {
    kv::SourceUpdate update{.through = next.Prev()};
    if (next > follower_.store().state().revision) {
      interrupt::SleepUntil(std::chrono::steady_clock::now() + kArchivePollInterval);
      KEEL_ASSIGN_OR_RETURN(const Head head, ReadHead(next));
      if (next > head.revision) return update;
    }
    std::vector<kv::RevisionEvents> revisions;
    KEEL_RETURN_IF_ERROR(follower_.view()->ReadRevisions(next, kArchivedBytesMax,
                                                         kv::PrefixRange(""), &revisions, &next));
    for (kv::RevisionEvents& revision : revisions) {
      for (kv::Event& event : revision.events) update.changes.push_back(std::move(event.kv));
    }
    update.through = next.Prev();
    return update;
  }

  Result<std::vector<kv::LeaseId>> ListLeases() override {
    std::vector<kv::LeaseId> ids;
    for (const auto& [id, lease] : follower_.store().leases().leases()) ids.push_back(id);
    return ids;
  }

  Result<std::vector<uint64_t>> ReadTtls(const std::vector<kv::LeaseId>& ids) override {
    const auto& leases = follower_.store().leases().leases();
    std::vector<uint64_t> ttls;
    for (const kv::LeaseId id : ids) ttls.push_back(leases.contains(id) ? leases.at(id).ttl_s : 0);
    return ttls;
  }

  Result<std::optional<AuthVersion>> ReadAuthVersion() override {
    const kv::AuthState& auth = follower_.store().auth();
    return std::optional(AuthVersion{auth.revision(), auth.enabled()});
  }
  Result<kv::CopiedAuth> ReadAuth() override { return follower_.store().auth().Copy(); }

 private:
  PosixFileSystem files_;
  net::SystemClock clock_;
  restore::ArchiveFollower follower_;
};

}  // namespace

std::unique_ptr<Source> MakeArchiveSource(ArchiveSourceOptions options) {
  return std::make_unique<ArchiveSource>(std::move(options));
}

}  // namespace keel::ctl
