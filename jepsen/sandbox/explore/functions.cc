#include <poll.h>
#include <unistd.h>

#include <algorithm>
#include <array>
#include <cstdio>
#include <utility>

#include "jepsen/sandbox/explore/command.h"

namespace keel::jepsen::explore {
namespace {

// The replies of the fixture, which arrive in any order.
class FixtureInput {
 public:
  std::string NextId() { return std::to_string(++last_id_); }

  // Returns the rest of the function's line, such as "ok".
  std::optional<std::string> Take(const std::string& id) {
    std::array<char, 4096> bytes{};
    for (pollfd input{.fd = STDIN_FILENO, .events = POLLIN}; ::poll(&input, 1, 0) > 0;) {
      const ssize_t count = ::read(STDIN_FILENO, bytes.data(), bytes.size());
      if (count <= 0) break;
      lines_.append(bytes.data(), static_cast<size_t>(count));
    }
    const size_t begin = lines_.find("\n" + id + " ");
    const size_t end = begin == std::string::npos ? begin : lines_.find('\n', begin + 1);
    if (end == std::string::npos) return std::nullopt;
    std::string rest = lines_.substr(begin, end - begin).substr(id.size() + 2);
    lines_.erase(begin, end - begin);
    return rest;
  }

 private:
  size_t last_id_ = 0;
  std::string lines_ = "\n";
};

class Function final : public Command {
 public:
  Function(FixtureInput* input, std::string id) : input_(input), id_(std::move(id)) {}

  std::optional<End> Poll() override {
    if (!reply_) reply_ = input_->Take(id_);
    if (!reply_) return std::nullopt;
    return *reply_ == "ok" ? End{true, "returns"} : End{false, "fails"};
  }
  void Kill() override {}
  [[nodiscard]] bool IsBusy() const override { return false; }
  [[nodiscard]] std::string Output() const override {
    const size_t space = reply_.value_or("").find(' ');
    std::string text = space == std::string::npos ? "" : reply_->substr(space + 1);
    std::ranges::replace(text, '\v', '\n');
    return text;
  }

 private:
  FixtureInput* const input_;
  const std::string id_;
  std::optional<std::string> reply_;
};

}  // namespace

Launcher LaunchFunctions() {
  return [input = std::make_shared<FixtureInput>()](const Launch& launch) {
    const std::string id = input->NextId();
    std::printf("@start %s %s %s\n", id.c_str(), NameOf(launch.role).c_str(),
                launch.endpoint.c_str());
    std::fflush(stdout);
    return Result<std::unique_ptr<Command>>(std::make_unique<Function>(input.get(), id));
  };
}

bool HasFixtureLeft() {
  pollfd input{.fd = STDIN_FILENO, .events = POLLRDHUP};
  return ::poll(&input, 1, 0) > 0;
}

}  // namespace keel::jepsen::explore
