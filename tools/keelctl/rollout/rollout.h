// The steps of a staged release, as docs/design/config_and_services.md defines them.
//
// Each step reads the keys at one revision, and writes one transaction that fails if they have
// changed since. Errors that the user can mend are FAILED_PRECONDITION, and say how. One thread may
// use the objects.
#pragma once

#include <optional>
#include <string>
#include <vector>

#include "keel/changes.h"
#include "keel/kv.h"
#include "keel/releases.h"

namespace keel::ctl {

// The keys under one prefix of the layout.
struct StoredConfig {
  [[nodiscard]] std::string version() const { return client::ConfigVersion(values); }
  // Lets the transaction run only if none of the keys was put or deleted since they were read.
  void Guard(client::Txn* txn) const;
  // Adds the writes that give the keys these values.
  void AddWrites(const client::ConfigValues& wanted, std::vector<client::Txn::Step>* steps) const;

  std::string prefix;
  Revision read_at;
  client::ConfigValues values;
  std::optional<client::KeyValue> head;  // the key that equals the prefix; it is no value
  Revision newest_put;
  std::string temporary_key;  // one with a lease or a TTL, if there is any
};

struct StoredReport : client::InstanceReport {
  Revision created;  // a program makes a new report at each start
};

// Says how the instances take a release.
struct Uptake {
  size_t chosen = 0;
  size_t newcomers = 0;  // the chosen ones that have started after a given revision
  size_t running = 0;
  std::vector<client::InstanceReport> rejecting;
  std::vector<std::string> silent;  // chosen, but they report neither of these
};

struct RolloutState {
  // Returns an error if the release cannot be promoted, whatever the instances report.
  [[nodiscard]] Status CheckPromotable() const;
  // Returns an error if the draft cannot be started.
  [[nodiscard]] Status CheckDraft(const StoredConfig& draft) const;
  // Returns the changes of keys that would make these the promoted values.
  [[nodiscard]] std::vector<client::Change> ChangesTo(const client::ConfigValues& values) const;

  StoredConfig promoted;
  StoredConfig candidate;
  std::optional<client::KeyValue> release_key;
  std::optional<client::Release> release;  // nothing also if its key cannot be parsed
};

// Cuts UTF-8 text between two characters.
[[nodiscard]] std::string CutText(std::string text, size_t bytes_max);

// Returns the keys of the releases or drafts of all prefixes around this one, which ends in /.
[[nodiscard]] std::vector<client::KeyRange> ListOuterKeys(const char* family,
                                                          const std::string& prefix);

class Rollout {
 public:
  Rollout(const client::Client* client, std::string prefix)
      : client_(client), prefix_(std::move(prefix)) {}
  [[nodiscard]] const std::string& prefix() const { return prefix_; }

  [[nodiscard]] Result<RolloutState> Read() const;
  [[nodiscard]] Result<StoredConfig> ReadDraft() const;
  // Without a prefix, it returns the reports on all configs. They are sorted by prefix and name.
  [[nodiscard]] Result<std::vector<StoredReport>> ReadReports() const;
  [[nodiscard]] Result<Term> ReadTerm() const;
  [[nodiscard]] Uptake CountUptake(const client::Release& release,
                                   const std::vector<StoredReport>& reports,
                                   std::optional<Revision> since = {}) const;
  // Returns the user who wrote this version of a key, or else the name that it claims, with a mark.
  [[nodiscard]] std::string FindAuthor(const std::string& key, Revision revision,
                                       const std::string& claimed) const;

  // Lets the cluster check the values against its schemas. It writes nothing.
  [[nodiscard]] Status CheckSchemas(const RolloutState& state,
                                    const client::ConfigValues& values) const;
  [[nodiscard]] Status CheckNoOtherRelease(const RolloutState& state, client::Txn* guards) const;
  [[nodiscard]] Status CheckNoOuterDraft() const;

  // These return the revision of their transaction, or ABORTED if keys have changed meanwhile.
  [[nodiscard]] Result<Revision> Propose(const StoredConfig& old_draft, const client::Draft& draft,
                                         const client::ConfigValues& values) const;
  [[nodiscard]] Result<Revision> Withdraw(const StoredConfig& draft) const;
  // `draft` is null if the values do not come from one.
  [[nodiscard]] Result<Revision> Start(const RolloutState& state, const client::Release& release,
                                       const client::ConfigValues& values,
                                       const StoredConfig* draft) const;
  [[nodiscard]] Result<Revision> Widen(const RolloutState& state,
                                       const client::Release& release) const;
  [[nodiscard]] Result<Revision> Promote(const RolloutState& state, const std::string& note) const;
  // Ends the release that has started at this revision, even if it was widened since.
  [[nodiscard]] Result<Revision> Abort(Revision started, const std::string& note) const;

 private:
  [[nodiscard]] Result<StoredConfig> ReadConfig(const std::string& prefix, Revision at) const;
  [[nodiscard]] std::vector<client::Txn::Step> ListEndingSteps() const;
  [[nodiscard]] Result<Revision> Commit(client::Txn txn, const std::string& note) const;

  const client::Client* const client_;
  const std::string prefix_;
};

}  // namespace keel::ctl
