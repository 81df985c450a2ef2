#include "tools/keelctl/setup/restore_note.h"

#include <unistd.h>

#include <vector>

#include "base/fs/read_file.h"
#include "base/numbers.h"
#include "base/text.h"
#include "server/node/storage/member_files.h"
#include "tools/keelctl/text/file.h"
#include "tools/keelctl/text/go_text.h"

namespace keel::ctl {

RestoreNote RestoreNote::Read(const std::string& directory, const std::string& data_dir) {
  const std::vector<std::string> lines =
      Split(ReadFile(directory + "/restored").value_or(""), '\n');
  if (lines.size() < 5) return {};
  const auto record = node::DecodeMemberRecord(ReadFile(data_dir + "/member").value_or(""));
  const bool has_archive = record.has_value() && !record->archive.empty();
  const bool has_grown =
      ReadFile(data_dir + "/endpoints").value_or("").find(',') != std::string::npos;
  return {.is_drill = lines[0] == "drill" && !has_archive,
          .source_cluster_id = ParseUint(lines[1], 16).value_or(0),
          .state = lines[2],
          .unfinished = has_grown ? "" : lines[3],
          .former_urls = Split(lines[4], ' ')};
}

Status RestoreNote::Write(const std::string& directory) const {
  const std::string path = directory + "/restored";
  if (state.empty())
    return unlink(path.c_str()) == 0 || errno == ENOENT ? Status() : ErrnoStatus(errno, path);
  const std::vector<std::string> lines = {is_drill ? "drill" : "replacement",
                                          HexNumber(source_cluster_id), state, unfinished,
                                          Join(former_urls, " ")};
  return WriteFile(path, Join(lines, "\n") + "\n", 0644);
}

}  // namespace keel::ctl
