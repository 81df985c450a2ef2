#include "jepsen/chaos/save.h"

#include <cerrno>
#include <filesystem>
#include <fstream>

#include "jepsen/chaos/summary.h"
#include "jepsen/report/page.h"

namespace keel::jepsen {
namespace {

Status Write(const std::string& path, const std::string& text) {
  std::ofstream file(path, std::ios::binary);
  file << text;
  file.close();
  if (!file) return Internal("cannot write " + path);
  return {};
}

Status SaveHistory(const std::string& path, const History& history) {
  std::ofstream file(path);
  for (const Event& event : history.events) file << ToEdn(event) << "\n";
  file.close();
  if (!file) return Internal("cannot write " + path);
  return {};
}

}  // namespace

Result<std::string> Save(const ChaosArguments& arguments, const RunResult& result) {
  const std::string& directory = arguments.out;
  std::error_code error;
  std::filesystem::create_directories(directory, error);
  if (error) return ErrnoStatus(error.value(), "making " + directory);
  for (const auto& [name, log] : result.logs) {
    KEEL_RETURN_IF_ERROR(Write(directory + "/" + name + ".log", log));
  }
  for (const WorkloadResult& workload : result.workloads) {
    KEEL_RETURN_IF_ERROR(SaveHistory(directory + "/" + workload.name + ".edn", workload.history));
  }
  const std::string report = directory + "/index.html";
  KEEL_RETURN_IF_ERROR(Write(report, MakePage(DescribeRun(arguments, result), result.analysis)));
  const std::filesystem::path absolute = std::filesystem::canonical(report, error);
  return error ? report : absolute.string();
}

}  // namespace keel::jepsen
