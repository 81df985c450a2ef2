#include "server/log/log_line.h"
#include "server/log/log.h"

#include <gflags/gflags.h>
#include <gmock/gmock.h>
#include <gtest/gtest.h>
#include <unistd.h>

#include <cstdio>
#include <fstream>
#include <functional>
#include <nlohmann/json.hpp>
#include <sstream>

#include "server/log/async_log.h"

namespace keel::server {
namespace {

TEST(LogLine, JsonHasEtcdsFieldNames) {
  LogEvent event("ready");
  event.Text("msg", "ready to serve client requests").Number("took_ms", 12).Bool("self", true);
  EXPECT_EQ(FormatLogLine({.at_s = 1'767'225'599,
                           .at_us = 42,
                           .file = "/source/server/member.cc",
                           .file_line = 7,
                           .message = FormatLogMessage(LogLevel::kInfo, event, LogFormat::kJson)},
                          LogFormat::kJson),
            R"({"level":"info","msg":"ready to serve client requests","event":"ready",)"
            R"("took_ms":12,"self":true,"ts":"2025-12-31T23:59:59.000042Z",)"
            R"("caller":"server/member.cc:7"})"
            "\n");
}

TEST(LogLine, ConsoleFormatHasTheTimeTheLevelAndTheEvent) {
  const std::string message =
      FormatLogMessage(LogLevel::kWarning, LogEvent("x").Text("a", "b"), LogFormat::kConsole);
  const std::string line = FormatLogLine({.message = message}, LogFormat::kConsole);
  EXPECT_TRUE(line.starts_with("time=19")) << line;
  EXPECT_TRUE(line.ends_with(".000000 level=warn event=x a=\"b\"\n")) << line;
}

std::string LogOf(const std::string& level, LogFormat format, const std::function<void()>& logs) {
  const gflags::FlagSaver saver;
  const std::string path = testing::TempDir() + "keeld_levels_" + std::to_string(::getpid());
  const std::vector<int> outputs = OpenLogOutputs({path}).value();
  {
    const AsyncLog log({.program = "test", .level = level, .format = format, .outputs = outputs});
    logs();
  }
  ::close(outputs.front());
  std::ostringstream text;
  text << std::ifstream(path).rdbuf();
  std::remove(path.c_str());
  return text.str();
}

// Logs one event of each level, with the number of statements that have been evaluated so far.
std::string LogAtLevel(const std::string& level, LogFormat format = LogFormat::kConsole) {
  return LogOf(level, format, [] {
    uint64_t evaluated = 0;
    KEEL_LOG(kDebug, "d").Number("n", ++evaluated);
    KEEL_LOG(kInfo, "i").Number("n", ++evaluated);
    KEEL_LOG(kWarning, "w").Number("n", ++evaluated);
    KEEL_LOG(kError, "e").Number("n", ++evaluated);
  });
}

TEST(LogLine, AnEventThatIsTooLongForGlogIsStillValidJson) {
  for (const char byte : {'a', '"', '\1', '\xff'}) {
    const std::string log = LogOf("info", LogFormat::kJson, [&] {
      KEEL_LOG(kInfo, "huge").Word("name", std::string(100'000, byte));
    });
    const auto line = nlohmann::json::parse(log, nullptr, /*allow_exceptions=*/false);
    ASSERT_TRUE(line.is_object()) << log.substr(0, 200);
    EXPECT_THAT(line.value("beginning", ""), testing::StartsWith("event=huge name="));
  }
}

TEST(LogLevels, AStatementBelowTheLevelIsNotEvaluated) {
  using testing::EndsWith;
  using testing::HasSubstr;
  EXPECT_THAT(LogAtLevel("debug"), HasSubstr(" level=debug event=d n=1\n"));
  EXPECT_THAT(LogAtLevel("debug"), EndsWith(" level=error event=e n=4\n"));
  EXPECT_THAT(LogAtLevel("info"), HasSubstr(" level=info event=i n=1\n"));
  EXPECT_THAT(LogAtLevel("warn"), HasSubstr(" level=warn event=w n=1\n"));
  EXPECT_THAT(LogAtLevel("error"), EndsWith(" level=error event=e n=1\n"));
}

TEST(LogLevels, JsonHasTheLevelTheCallerAndTheFieldsOfAStatement) {
  const std::string log = LogAtLevel("debug", LogFormat::kJson);
  EXPECT_THAT(log, testing::HasSubstr(R"("caller":"log/log_line_test.cc:)"));
  EXPECT_THAT(log, testing::StartsWith(R"({"level":"debug","msg":"d","event":"d","n":1,)"));
}

TEST(LogOutputs, AreStderrStdoutAndFiles) {
  const std::string path = testing::TempDir() + "keeld_log_" + std::to_string(::getpid());
  const auto outputs = OpenLogOutputs({"stderr", "default", "systemd/journal", "stdout", path});
  ASSERT_TRUE(outputs.ok()) << outputs.status();
  ASSERT_EQ(outputs->size(), 3u);
  EXPECT_EQ((*outputs)[0], STDERR_FILENO);
  EXPECT_EQ((*outputs)[1], STDOUT_FILENO);
  {
    const AsyncLog log({.program = "test", .outputs = {outputs->back()}});
    KEEL_LOG(kInfo, "written");
  }
  ::close(outputs->back());
  std::ostringstream text;
  text << std::ifstream(path).rdbuf();
  EXPECT_NE(text.str().find(" level=info event=written\n"), std::string::npos) << text.str();
  std::remove(path.c_str());
  const auto missing = OpenLogOutputs({"/none/keeld.log"});
  ASSERT_FALSE(missing.ok());
  EXPECT_NE(missing.status().message().find("--log-outputs /none/keeld.log cannot be opened"),
            std::string::npos);
}

}  // namespace
}  // namespace keel::server
