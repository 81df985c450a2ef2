#include "tools/keelctl/commands/cluster/member_setup.h"

#include <algorithm>
#include <string>

#include "base/text.h"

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
}

}  // namespace keel::ctl
