#include "tests/sim/scenarios/runner.h"

#include <sys/prctl.h>
#include <sys/wait.h>
#include <unistd.h>

#include <csignal>
#include <cstdio>
#include <fstream>
#include <sstream>

#include "base/check.h"
#include "tests/sim/scenarios/scenario_context.h"

namespace keel::raft {

namespace {

std::string At(const ScriptLine& line, const std::string& what) {
  return std::to_string(line.number) + ": " + line.text + ": " + what;
}

void Compare(const ScriptLine& line, const std::vector<std::string>& reported,
             std::vector<std::string>* differences) {
  if (line.trace == reported) return;
  differences->push_back(" " + std::to_string(line.number) + ": " + line.text);
  size_t same = 0;
  while (same < reported.size() && same < line.trace.size() && reported[same] == line.trace[same]) {
    differences->push_back("    " + reported[same++]);
  }
  for (size_t i = same; i < line.trace.size(); ++i) {
    differences->push_back("-   " + line.trace[i]);
  }
  for (size_t i = same; i < reported.size(); ++i) differences->push_back("+   " + reported[i]);
}

}  // namespace

ScenarioResult RunScenario(std::string_view text) {
  Script script = Script::Parse(text);
  ScenarioResult result{.title = script.Title()};
  if (result.title.empty())
    result.findings.push_back("1: the title is missing: begin the file with `# …`");
  ScenarioContext stage;
  size_t violations_reported = 0;
  for (ScriptLine& line : script.lines) {
    if (!line.is_command) continue;
    const std::string failure = Perform(stage, line.text);
    if (!failure.empty()) result.findings.push_back(At(line, failure));
    std::vector<std::string> reported;
    if (stage.HasCluster()) {
      reported = stage.cluster().TakeTrace();
      const std::vector<std::string>& violations = stage.cluster().violations();
      for (; violations_reported < violations.size(); ++violations_reported) {
        result.findings.push_back(At(line, "violation: " + violations[violations_reported]));
      }
    }
    Compare(line, reported, &result.differences);
    line.trace = std::move(reported);
    // Later results would only be consequences of the first failure.
    if (!result.findings.empty()) break;
  }
  result.rewritten = script.Render();
  return result;
}

ChildResult RunInChild(const std::function<void()>& body) {
  int channel[2];
  KEEL_CHECK(pipe(channel) == 0) << "cannot make a pipe";
  std::fflush(stdout);
  const pid_t child = fork();
  KEEL_CHECK(child >= 0) << "cannot start a process";
  if (child == 0) {
    prctl(PR_SET_PDEATHSIG, SIGKILL);
    dup2(channel[1], STDOUT_FILENO);
    close(STDERR_FILENO);
    body();
    std::fflush(stdout);
    _exit(0);
  }
  close(channel[1]);
  ChildResult result;
  char buffer[512];
  for (ssize_t size; (size = read(channel[0], buffer, sizeof buffer)) > 0;) {
    result.output.append(buffer, static_cast<size_t>(size));
  }
  close(channel[0]);
  int status = 0;
  waitpid(child, &status, 0);
  result.has_crashed = WIFSIGNALED(status);
  return result;
}

std::string FirstFinding(std::string_view text) {
  const ChildResult child = RunInChild([&] {
    const ScenarioResult result = RunScenario(text);
    if (!result.IsSound()) std::fputs(result.findings.front().c_str(), stdout);
  });
  return child.has_crashed ? "a CHECK of the core failed" : child.output;
}

std::string ReadText(const std::string& path) {
  std::ifstream file(path);
  std::stringstream text;
  text << file.rdbuf();
  return text.str();
}

}  // namespace keel::raft
