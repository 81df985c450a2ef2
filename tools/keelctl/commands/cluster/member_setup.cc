#include "tools/keelctl/commands/cluster/member_setup.h"

#include <algorithm>
#include <set>
#include <string>

#include "base/text.h"
#include "tools/keelctl/output/print_changes.h"

namespace keel::ctl {
namespace {

struct OpenDoor {
  const char* name;
  const char* what;
  const char* meaning;
  const char* advice;
};

constexpr OpenDoor kOpenDoors[] = {
    {"client-no-tls", "the client port has no TLS",
     "others on the network can read and change values and passwords",
     "set --cert-file and --key-file, and use only https:// URLs for clients"},
    {"no-logins", "the client port needs no login",
     "every client that can connect may read and write all keys, and remove members",
     "add users and roles, then run `keelctl auth enable`"},
    {"peer-no-tls", "the peer port has no TLS",
     "anyone who reaches it can act as a member, and read and write all data",
     "set --peer-cert-file, --peer-key-file and --peer-trusted-ca-file, and use only https:// URLs "
     "for peers"},
    {"peer-no-auth", "the peer port asks for no certificate",
     "anyone who reaches it can act as a member, and read and write all data",
     "give the members certificates of one CA, and set --peer-trusted-ca-file"},
    {"peer-shared-ca", "the peer port trusts the CA of the clients",
     "a client may be able to act as a member, and read and write all data",
     "give the peer port a CA of its own, or set --peer-cert-allowed-cn"}};

void DiagnoseBadDays(const Survey& survey, std::vector<Finding>* findings) {
  const auto warn = [findings](Finding finding) {
    finding.severity = Finding::Severity::kWarning;
    findings->push_back(std::move(finding));
  };
  // An old member calls at least once a second.
  constexpr double kCallAgeSecondsMax = 30;
  std::set<std::string> old_members;
  std::set<std::string> rejected;
  for (const SurveyedMember& each : survey.members) {
    for (const auto& [url, age] : each.metrics.ByLabel("keel_old_member_call_age_seconds", "url")) {
      if (age < kCallAgeSecondsMax) old_members.insert(Printable(url));
    }
    for (const auto& [id, age] :
         each.metrics.ByLabel("keel_rejected_answer_age_seconds", "cluster_id")) {
      if (age < kCallAgeSecondsMax) rejected.insert(Printable(id));
    }
    if (each.metrics.ValueOr("keel_recovery_key_on_host", 0) != 0) {
      warn({.name = "recovery-key-on-host",
            .what = "recovery.key is still on the host of " + each.name(),
            .meaning = "if the host is lost or stolen, so is the key that decrypts the backups",
            .advice = "move the file to a safe place away from these hosts"});
    }
    if (const std::string path = each.metrics.Label("keel_old_etcd_files", "path"); !path.empty()) {
      warn({.name = "old-etcd-files",
            .what = "member " + each.name() + " still has etcd's files in " + Printable(path),
            .meaning = "they take space, lack all writes since the takeover, and keep deleted "
                       "keys without encryption",
            .advice = "delete that directory once you have a backup of Keel"});
    }
  }
  // Such a host has joined since its last call.
  for (const SurveyedMember& each : survey.members) {
    if (!each.answers) continue;
    for (const std::string& url : each.member.peerurls()) old_members.erase(Printable(url));
  }
  if (!old_members.empty()) {
    warn({.name = "old-members",
          .what = "members of a replaced cluster still run at " + Join(old_members, ", "),
          .meaning = "clients that reach them get errors or old data",
          .advice =
              "let those hosts join this cluster, or run `systemctl disable --now keeld` there"});
  }
  if (!rejected.empty()) {
    warn({.name = "rejected-cluster",
          .what =
              "the rejected cluster " + Join(rejected, ", ") + " runs at the address of a member",
          .meaning = "it cannot fence this cluster, but clients that reach it lose their writes",
          .advice = "stop keeld there, move its data away, and let the host join with --replace"});
  }
  if (survey.voters() != 1) return;
  warn({.name = "single-voter",
        .what = "the cluster has only one voter",
        .meaning = "it stops with that member, and the loss of one disk loses acknowledged writes",
        .advice = "add two members, unless this is a test (docs/guides/hosts.md)"});
}

}  // namespace

void DiagnoseMemberSetup(const Survey& survey, std::vector<Finding>* findings) {
  for (const SurveyedMember& each : survey.members) {
    const std::string reason = each.metrics.Label("keel_start_check_failed", "reason");
    if (reason.empty()) continue;
    findings->insert(
        std::ranges::find(*findings, Finding::Severity::kWarning, &Finding::severity),
        {.name = "cannot-restart",
         .what = "member " + each.name() + " could not start again: " + reason,
         .meaning = "it works now, but not after a restart or a crash",
         .advice = "correct this before you restart any member; `keeld --check` with its flags "
                   "shows the details, as does event=start_check_failed in its log"});
  }
  for (const OpenDoor& door : kOpenDoors) {
    std::vector<std::string> names;
    for (const SurveyedMember& each : survey.members) {
      const auto open = Split(each.metrics.Label("keel_open_doors_info", "doors"), ',');
      if (std::ranges::count(open, std::string(door.name)) > 0) names.push_back(each.name());
    }
    if (names.empty()) continue;
    findings->push_back(
        {.severity = Finding::Severity::kWarning,
         .name = door.name,
         .what = "on " + Join(names, ", ") + ", " + door.what + " and listens beyond loopback",
         .meaning = door.meaning,
         .advice = std::string(door.advice) + " (docs/reference/security.md)"});
  }
  DiagnoseBadDays(survey, findings);
}

}  // namespace keel::ctl
