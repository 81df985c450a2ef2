// The cluster of `keelctl demo`: three members on free ports of the loopback interface, with their
// data, logs and archive in a temporary directory.
//
// The members and the directory disappear when keelctl ends, even if it is killed. The object
// belongs to the main thread.
#pragma once

#include <functional>
#include <memory>
#include <string>
#include <vector>

#include "base/process/child.h"
#include "base/process/ports.h"
#include "base/process/temp_directory.h"
#include "keel/client.h"

namespace keel::ctl {

class DemoCluster {
 public:
  struct Member {
    std::string name;
    std::string endpoint;
    std::string peer_url;
    std::string data_dir;
    std::unique_ptr<Child> process;  // null while the member is down; resetting it kills the member
  };

  // Looks for keeld beside this program, and then in the directories of `path`.
  [[nodiscard]] static Result<std::unique_ptr<DemoCluster>> Start(const std::string& path);

  // Starts the members that are down, and waits until all of them serve reads.
  [[nodiscard]] Status StartMembers();
  [[nodiscard]] Result<Member*> FindLeader();
  // Starts keelctl for this cluster in the background. Its output goes to the file LogPath(name).
  [[nodiscard]] Result<std::unique_ptr<Child>> StartKeelctl(std::vector<std::string> arguments,
                                                            const std::string& name) const;

  [[nodiscard]] std::vector<Member>& members() { return members_; }
  [[nodiscard]] const client::Client& client() const { return *client_; }
  [[nodiscard]] const std::string& directory() const { return directory_->directory(); }
  [[nodiscard]] std::string archive() const { return directory() + "/archive"; }
  [[nodiscard]] std::string LogPath(const std::string& name) const {
    return directory() + "/" + name + ".log";
  }
  [[nodiscard]] std::string LastLogLine(const std::string& name) const;
  [[nodiscard]] std::vector<std::string> Endpoints() const;
  [[nodiscard]] std::string InitialCluster() const;

 private:
  DemoCluster() = default;

  std::string keelctl_;
  std::string keeld_;
  std::unique_ptr<TempDirectory> directory_;
  std::unique_ptr<PortClaim> ports_;
  std::vector<Member> members_;
  std::unique_ptr<client::Client> client_;
};

// Polls until `is_done` returns true or an error. It gives up after a minute or an interruption;
// `what` completes the message "gave up waiting for".
[[nodiscard]] Status WaitInDemo(const std::string& what,
                                const std::function<Result<bool>()>& is_done);

}  // namespace keel::ctl
