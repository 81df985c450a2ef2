// One run of `restore`: chooses the source, builds the new member, and puts it into its place.
//
// The calls block the main thread, and Ctrl-C interrupts them.
#pragma once

#include <optional>
#include <string>

#include "tools/keelctl/commands/backup/evidence.h"

namespace keel::ctl {

class Restorer {
 public:
  Restorer(const CommandContext& context, RestoreSite site, const backup::Keys& keys);

  // Prints the evidence, and what a restore would do. It changes nothing.
  Status ShowPlan();
  // Prints the evidence, and chooses. It changes nothing. This host's member must be stopped.
  Status Choose();

  // The other methods require Choose().
  [[nodiscard]] const RestoreSource& chosen() const { return chosen_; }
  // Returns the newest sealed CA that the recovery key opens, or an empty text.
  [[nodiscard]] std::string sealed_ca() const;
  // Returns the archive of the new cluster, if that is not the one that its source names.
  [[nodiscard]] const std::optional<restore::ArchiveSetting>& newest_archive() const {
    return newest_archive_;
  }
  // Creates the member that `options` name, and adds all other options. Until that has succeeded,
  // an old member in its directory stays as it is.
  [[nodiscard]] Result<BackupSource::Outcome> Restore(restore::RestoreOptions options);
  // Returns sentences about the lost writes and the old files. Requires Restore().
  [[nodiscard]] std::string DescribeEffects(const BackupSource::Outcome& outcome) const;
  [[nodiscard]] std::vector<std::string> ListedUrls() const { return evidence_.ListedUrls(); }

 private:
  void Print(const std::string& text) const;
  [[nodiscard]] Result<RestoreSource> Decide() const;
  [[nodiscard]] Result<std::string> Announce(const RestoreSource& source) const;
  Status ChooseForDrill();
  Status Confirm(const restore::RestoreOptions::OldCluster& old);
  [[nodiscard]] Result<BackupSource::Outcome> Build(restore::RestoreOptions options);

  const CommandContext& context_;
  const bool is_drill_ = context_.flags().Switch("drill");
  const backup::Keys keys_;
  const FileOwner owner_;
  Evidence evidence_;
  std::optional<BackupSource> drill_backup_;
  RestoreSource chosen_;
  std::optional<restore::ArchiveSetting> newest_archive_;
  bool is_lossless_ = false;
  std::string aside_;  // the folder of the old member's data
};

}  // namespace keel::ctl
