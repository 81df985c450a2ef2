// Executes the commands of keel-sandbox on a cluster (docs/guides/partitions.md).
//
// Faults add up until `heal` ends them. A command returns when its fault is in effect, and never
// waits for an election: it fails with kNotYet before it changes anything, and the caller repeats
// it. So `heal` and `stop` work while another command waits. Use it on the main thread only.
#pragma once

#include <functional>
#include <optional>
#include <set>
#include <string>
#include <vector>

#include "base/result.h"
#include "jepsen/cluster/cluster.h"
#include "jepsen/network/links.h"
#include "jepsen/sandbox/disks.h"
#include "jepsen/sandbox/survey.h"

namespace keel::jepsen {

class Sandbox {
 public:
  Sandbox(Cluster* cluster, Disks* disks);

  // `line` has the command, its arguments and its flags, separated by spaces. Returns the text for
  // the user. The command "recovered" only checks that the cluster serves as far as it can.
  Result<std::string> Execute(const std::string& line);
  // Returns whether the command changes the cluster, instead of reporting on it.
  [[nodiscard]] static bool IsChange(const std::string& line);
  // Closes the ports of the members that have exited by themselves, and returns a note about each.
  std::vector<std::string> TakeExits();

 private:
  // Members by their numbers, and the clients as Links::clients().
  using Ends = std::set<size_t>;
  using Words = std::vector<std::string>;
  struct Selection {
    Ends from;
    Ends to;
    bool is_one_way = false;
  };

  using Handler = Result<std::string> (Sandbox::*)(const Words&);

  static Handler FindChange(const std::string& command);
  // All names in one command refer to the same survey.
  const Survey& GetSurvey();
  Result<Ends> Resolve(const std::string& list);
  Result<Ends> ResolveMembers(const std::string& list);
  Result<Selection> Select(Words words);
  [[nodiscard]] Ends MembersExcept(const Ends& excepted) const;
  [[nodiscard]] std::string NamesOf(const Ends& ends) const;
  Result<std::string> ChangeLinks(const Selection& selection, const std::string& effect,
                                  const std::function<void(LinkState*)>& change);
  Status ApplyLinks();
  Result<std::string> Separate(std::vector<Ends> groups);
  Status StartMembers(const Ends& members);
  Status StopMember(size_t node);

  Result<std::string> Cut(const Words& words);
  Result<std::string> Split(const Words& words);
  Result<std::string> Bridge(const Words& words);
  Result<std::string> Delay(const Words& words);
  Result<std::string> SlowDisk(const Words& words);
  Result<std::string> Freeze(const Words& words);
  Result<std::string> Kill(const Words& words);
  Result<std::string> Restart(const Words& words);
  Result<std::string> Heal(const Words& words);
  Result<std::string> Report(const std::string& command, const Words& words);

  Cluster* const cluster_;
  Disks* const disks_;
  Links links_;
  Ends noted_exits_;
  std::optional<Survey> survey_;
};

}  // namespace keel::jepsen
