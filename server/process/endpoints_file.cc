#include "server/process/endpoints_file.h"

#include <cstdio>
#include <fstream>
#include <vector>

#include "base/fs/read_file.h"
#include "base/text.h"

namespace keel::server {

namespace {

// The file is only a hint, so it is not synced, and a failure waits for the next attempt.
void UpdateEndpointsFile(const node::NodeStatus& status, const std::string& path) {
  std::vector<std::string> urls;
  for (const node::MemberInfo& member : status.membership->members()) {
    const raft::Member* const role = status.committed_config->Find(member.id);
    if (member.client_urls.empty() || role == nullptr || !(role->votes || role->learns)) continue;
    urls.insert(member.id == status.id ? urls.begin() : urls.end(), member.client_urls.front());
  }
  const std::string text = Join(urls, ",") + "\n";
  if (ReadFile(path).value_or("") == text) return;
  const std::string unfinished = path + ".new";
  if (std::ofstream(unfinished) << text << std::flush)
    std::rename(unfinished.c_str(), path.c_str());
}

}  // namespace

void KeepEndpointsFile(const node::Node* node, Executor* executor, const std::string& path) {
  (void)executor->PostAfter(kUsPerSecond, [node, executor, path] {
    if (node->holds_state()) UpdateEndpointsFile(node->status(), path);
    KeepEndpointsFile(node, executor, path);
  });
}

}  // namespace keel::server
