// demo: a temporary cluster with a shop's data, a tour in five steps, and a prompt to explore it.
#include <unistd.h>

#include <chrono>
#include <filesystem>
#include <string>
#include <system_error>
#include <utility>
#include <vector>

#include "base/fs/read_file.h"
#include "base/text.h"
#include "keel/archive.h"
#include "keel/kv.h"
#include "tools/keelctl/calls/interrupt.h"
#include "tools/keelctl/commands/all.h"
#include "tools/keelctl/demo/demo_cluster.h"
#include "tools/keelctl/text/go_text.h"

namespace keel::ctl {
namespace {

constexpr std::pair<std::string_view, std::string_view> kShopKeys[] = {
    {"shop/config/checkout", "currency: EUR\nshipping: 4.90\nfree_shipping_from: 40\n"},
    {"shop/config/features/gift-cards", "off"},
    {"shop/config/features/reviews", "on"},
    {"shop/orders/1001", R"({"customer":"c-17","item":"coffee","count":2})"},
    {"shop/orders/1002", R"({"customer":"c-42","item":"teapot","count":1})"},
    {"shop/prices/coffee", "8.90"},
    {"shop/prices/tea", "4.50"},
    {"shop/prices/teapot", "24.00"},
    {"shop/stock/coffee", "7"},
    {"shop/stock/tea", "12"},
    {"shop/stock/teapot", "3"},
};

class Tour {
 public:
  Tour(CommandContext* context, DemoCluster* cluster)
      : terminal_(context->terminal()), cluster_(*cluster) {
    // The user's own settings are for another cluster.
    environment_["KEELCTL_ENDPOINTS"] = Join(cluster->Endpoints(), ",");
    environment_["KEELCTL_COMMAND_TIMEOUT"] = "20s";
    for (const char* name : {"EDITOR", "VISUAL"}) environment_[name] = context->Variable(name);
  }

  Status Welcome();
  // Returns whether the user wants to explore the cluster afterwards.
  Result<bool> Guide();
  Status Explore();

 private:
  struct Step {
    std::string_view title;
    Status (Tour::*run)();
  };
  enum class Choice : uint8_t { kContinue, kExplore, kQuit };

  Choice Ask(const std::string& next);
  Status Write();
  Status Watch();
  Status KillLeader();
  Status Undo();
  Status Restore();

  void Say(const std::string& text) { terminal_.Out("\n" + text + "\n"); }
  void Echo(const std::string& line) {
    terminal_.Out("\n" + terminal_.Paint(Colour::kCyan, "$ keelctl " + line) + "\n");
  }
  // Shows and runs lines of keelctl.
  Status Run(const std::vector<std::string>& lines);
  Result<client::Header> ReadHeader() {
    KEEL_ASSIGN_OR_RETURN(
        const client::GetResult got,
        client::Kv(&cluster_.client()).Get({.range = client::KeyRange::One("shop")}));
    return got.header;
  }

  Terminal& terminal_;
  DemoCluster& cluster_;
  Environment environment_;
  std::string console_;
};

Status Tour::Run(const std::vector<std::string>& lines) {
  for (const std::string& line : lines) {
    Echo(line);
    KEEL_ASSIGN_OR_RETURN(const std::vector<std::string> words, SplitWords(line));
    const ExitCode code = RunLine(words, environment_, &terminal_);
    if (interrupt::StopRequested()) return Cancelled("interrupted");
    if (code != ExitCode::kSuccess) return Aborted("the tour ends, because this command failed");
  }
  return {};
}

Status Tour::Welcome() {
  client::Txn txn;
  for (const auto& [key, value] : kShopKeys) {
    txn.Then(client::PutRequest{.key = std::string(key), .value = std::string(value)});
  }
  KEEL_RETURN_IF_ERROR(client::Kv(&cluster_.client()).Commit(std::move(txn)).status());
  // The tour kills the leader, so the console is that of a follower.
  KEEL_ASSIGN_OR_RETURN(const DemoCluster::Member* const leader, cluster_.FindLeader());
  const auto& members = cluster_.members();
  console_ = "http://" + members[leader == &members[0] ? 1 : 0].endpoint + "/console";
  terminal_.Out("Three members are running, with the data of a small shop.\n\n  Console    " +
                terminal_.Paint(Colour::kBold, console_) + "\n  Endpoints  " +
                environment_["KEELCTL_ENDPOINTS"] + "\n  Files      " + cluster_.directory() +
                " (deleted at the end)\n");
  return {};
}

Status Tour::Write() {
  Say("A customer buys tea. Two of the three members have each write on disk before it succeeds.");
  return Run({"get --prefix shop/stock/", "put shop/stock/tea 11", "get shop/stock/tea"});
}

Status Tour::Watch() {
  Say("The warehouse watches the orders, and hears of each new one at once.");
  KEEL_ASSIGN_OR_RETURN(const client::Header header, ReadHeader());
  const std::string line =
      "watch --prefix shop/orders/ --rev " + std::to_string(header.revision.value() + 1);
  Echo(line + " &");
  KEEL_ASSIGN_OR_RETURN(const auto watch, cluster_.StartKeelctl(Split(line, ' '), "watch"));
  const std::string order = R"({"customer":"c-17","item":"tea","count":1})";
  KEEL_RETURN_IF_ERROR(Run({"put shop/orders/1003 '" + order + "'"}));
  std::string events;
  const Status seen = WaitInDemo("the watch", [&]() -> Result<bool> {
    KEEL_ASSIGN_OR_RETURN(events, ReadFile(cluster_.LogPath("watch")));
    return events.ends_with(order + "\n");
  });
  if (seen.ok())
    Say("The watch prints:\n" + terminal_.Paint(Colour::kGreen, std::string(Trim(events))));
  return seen;
}

Status Tour::KillLeader() {
  KEEL_ASSIGN_OR_RETURN(DemoCluster::Member* const leader, cluster_.FindLeader());
  Say(leader->name + " is the leader. The tour kills it without warning.\n\n" +
      terminal_.Paint(Colour::kCyan, "$ kill -9 " + std::to_string(leader->process->pid())));
  const auto killed = std::chrono::steady_clock::now();
  leader->process.reset();
  KEEL_RETURN_IF_ERROR(client::Kv(&cluster_.client()).Put("shop/stock/coffee", "6").status());
  const auto pause = std::chrono::steady_clock::now() - killed;
  KEEL_ASSIGN_OR_RETURN(const DemoCluster::Member* const successor, cluster_.FindLeader());
  Say(successor->name + " has taken over. The next write succeeded " +
      std::to_string(pause / std::chrono::milliseconds(1)) + " ms after the kill.");
  KEEL_RETURN_IF_ERROR(Run({"status"}));
  Say("The console shows this too. When you go on, " + leader->name + " restarts and catches up.");
  return {};
}

Status Tour::Undo() {
  KEEL_ASSIGN_OR_RETURN(const client::Header header, ReadHeader());
  const std::string good = std::to_string(header.revision.value());
  Say("At revision " + good + " all is well. Then a script goes wrong.");
  KEEL_RETURN_IF_ERROR(Run({"put shop/prices/teapot 0.24", "del shop/config/checkout"}));
  Say("The history shows what happened, and one command takes it back.");
  return Run(
      {"history shop/ --from " + good, "undo --prefix shop/ --to-revision " + good + " --yes"});
}

Status Tour::Restore() {
  KEEL_ASSIGN_OR_RETURN(const client::Header header, ReadHeader());
  {
    // Reading waits until the archive has the last write.
    KEEL_ASSIGN_OR_RETURN(
        const auto archive,
        client::OpenArchive(&cluster_.client(), {.directory = cluster_.archive(),
                                                 .work_directory = cluster_.directory()}));
    const Status archived = WaitInDemo("the archive", [&] {
      return archive->Read(client::KeyRange::One("shop"), header.revision).ok();
    });
    KEEL_RETURN_IF_ERROR(archived);
  }
  Say("Now the worst case: the tour kills all members and deletes their disks.\n"
      "Only the archive is left, to which the cluster has copied every write.");
  for (DemoCluster::Member& member : cluster_.members()) {
    member.process.reset();
    std::error_code error;
    std::filesystem::remove_all(member.data_dir, error);
    if (error) return ErrnoStatus(error.value(), member.data_dir);
  }
  const DemoCluster::Member& first = cluster_.members().front();
  const std::vector<std::string> words = {"restore", cluster_.archive(), "--name=" + first.name,
                                          "--data-dir=" + first.data_dir,
                                          "--initial-cluster=" + cluster_.InitialCluster()};
  Echo(Join(words, " \\\n    "));
  if (RunLine(words, environment_, &terminal_) != ExitCode::kSuccess)
    return interrupt::StopRequested() ? Cancelled("interrupted") : Aborted("the restore failed");
  Say("The tour starts all three members.");
  KEEL_RETURN_IF_ERROR(cluster_.StartMembers());
  KEEL_RETURN_IF_ERROR(Run({"get --prefix shop/orders/"}));
  Say("Every order is back. That is the end of the tour.");
  return {};
}

// At the end of the input the tour goes on, so that it also runs unattended.
Tour::Choice Tour::Ask(const std::string& next) {
  while (true) {
    terminal_.Out("\n" +
                  terminal_.Paint(Colour::kDim, "[Enter] " + next + "   [e] explore   [q] quit") +
                  " ");
    const std::optional<std::string> line = terminal_.ReadLine(/*take_unended=*/true);
    if (!line.has_value() || isatty(STDIN_FILENO) != 1) terminal_.Out("\n");
    const std::string answer(Trim(line.value_or("")));
    if (interrupt::StopRequested() || answer == "q" || answer == "quit" || answer == "exit") {
      return Choice::kQuit;
    }
    if (answer == "e" || answer == "explore") return Choice::kExplore;
    if (answer.empty()) return Choice::kContinue;
  }
}

Result<bool> Tour::Guide() {
  constexpr Step kSteps[] = {{"write", &Tour::Write},
                             {"watch", &Tour::Watch},
                             {"kill the leader", &Tour::KillLeader},
                             {"undo", &Tour::Undo},
                             {"restore", &Tour::Restore}};
  int number = 0;
  for (const Step& step : kSteps) {
    const std::string title = std::to_string(++number) + " of 5: " + std::string(step.title);
    const Choice choice = Ask("step " + title);
    if (choice != Choice::kContinue) return choice == Choice::kExplore;
    KEEL_RETURN_IF_ERROR(cluster_.StartMembers());
    Say(terminal_.Paint(Colour::kBold, "Step " + title));
    KEEL_RETURN_IF_ERROR((this->*step.run)());
  }
  return true;
}

Status Tour::Explore() {
  KEEL_RETURN_IF_ERROR(cluster_.StartMembers());
  Say("The cluster is yours. Open " + console_ +
      ", or type commands of keelctl:\n"
      "`tree`, `history shop/`, `edit shop/config/checkout`, `help`. `exit` ends the demo.");
  const std::vector<std::string> shell = {"shell"};
  (void)RunLine(shell, environment_, &terminal_);
  return {};
}

Status RunTour(CommandContext& context) {
  KEEL_ASSIGN_OR_RETURN(const auto cluster, DemoCluster::Start(context.Variable("PATH")));
  Tour tour(&context, cluster.get());
  KEEL_RETURN_IF_ERROR(tour.Welcome());
  KEEL_ASSIGN_OR_RETURN(const bool explores,
                        context.flags().Switch("no-tour") ? true : tour.Guide());
  return explores ? tour.Explore() : Status();
}

}  // namespace

ExitCode RunDemo(CommandContext& context) {
  const Status ended = RunTour(context);
  if (!ended.ok() && !interrupt::StopRequested()) return context.Fail(ended);
  context.Out("\nThe demo has stopped its members and deleted their data.\n");
  return ExitCode::kSuccess;
}

}  // namespace keel::ctl
