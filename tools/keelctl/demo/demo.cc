// demo: a temporary cluster with a shop's data, a tour in five steps, and a prompt to explore it.
#include <fcntl.h>
#include <sys/stat.h>
#include <unistd.h>

#include <algorithm>
#include <array>
#include <cerrno>
#include <chrono>
#include <filesystem>
#include <functional>
#include <memory>
#include <string>
#include <system_error>
#include <thread>
#include <utility>
#include <vector>

#include "base/fs/read_file.h"
#include "base/process/child.h"
#include "base/process/temp_directory.h"
#include "base/text.h"
#include "keel/cluster.h"
#include "keel/kv.h"
#include "keel/queue.h"
#include "tools/keelctl/calls/interrupt.h"
#include "tools/keelctl/calls/program.h"
#include "tools/keelctl/cli/command.h"
#include "tools/keelctl/history/archive_reader.h"
#include "tools/keelctl/text/go_text.h"

namespace keel::ctl {
namespace {

constexpr std::chrono::minutes kDemoTimeout(1);
constexpr std::chrono::milliseconds kDemoPollInterval(10);
constexpr std::pair<std::string_view, std::string_view> kShopKeys[] = {
    {"config/shop/checkout", "currency: EUR\nshipping: 4.90\nfree_shipping_from: 40\n"},
    {"config/shop/features/gift-cards", "off"},
    {"config/shop/features/reviews", "on"},
    {"shop/prices/coffee", "8.90"},
    {"shop/prices/tea", "4.50"},
    {"shop/prices/teapot", "24.00"},
    {"shop/stock/coffee", "7"},
    {"shop/stock/tea", "12"},
    {"shop/stock/teapot", "3"},
};

struct DemoOrder {
  std::string user, item, status;
};
KEEL_JSON(DemoOrder, user, item, status)
struct DemoShipment {
  int64_t order = 0;
};
KEEL_JSON(DemoShipment, order)

// Polls until `is_done` returns true or an error.
Status WaitInDemo(const std::string& what, const std::function<Result<bool>()>& is_done) {
  const auto deadline = std::chrono::steady_clock::now() + kDemoTimeout;
  while (!interrupt::StopRequested()) {
    KEEL_ASSIGN_OR_RETURN(const bool done, is_done());
    if (done) return {};
    const auto now = std::chrono::steady_clock::now();
    if (now > deadline) return Unavailable("gave up waiting for " + what + " after a minute");
    interrupt::SleepUntil(now + kDemoPollInterval);
  }
  return Cancelled("interrupted");
}

// keel-sandbox runs three members, with their data, logs and archive in a temporary directory. All
// of them disappear when keelctl ends, even if it is killed. The object belongs to the main thread.
class DemoCluster {
 public:
  ~DemoCluster();
  // Looks for keel-sandbox beside this program, and then in the directories of `path`.
  Status Start(const std::string& path);
  // Runs a command of keel-sandbox, such as "kill n1", and returns its output.
  Result<std::string> Run(const std::string& line) const;

  std::string PortFlag() const { return "--port=" + Split(endpoints_[0], ':').back(); }
  const std::vector<std::string>& endpoints() const { return endpoints_; }
  const keel::Client& client() const { return *client_; }
  const std::string& directory() const { return directory_->directory(); }
  std::string archive() const { return directory() + "/archive"; }

 private:
  std::string program_;
  std::unique_ptr<TempDirectory> directory_;
  std::array<int, 2> input_ = {-1, -1};  // the sandbox stops when this pipe is closed
  std::unique_ptr<Child> sandbox_;
  std::vector<std::string> endpoints_;
  std::unique_ptr<keel::Client> client_;
};

Status DemoCluster::Start(const std::string& path) {
  KEEL_ASSIGN_OR_RETURN(program_, FindProgram("keel-sandbox", path));
  KEEL_ASSIGN_OR_RETURN(directory_, TempDirectory::Start("keel-demo"));
  if (::mkdir(archive().c_str(), S_IRWXU) != 0) return ErrnoStatus(errno, archive());
  if (::pipe2(input_.data(), O_CLOEXEC) != 0) return ErrnoStatus(errno, "pipe");
  const Child::Options options{.arguments = {program_, "start", "--fixture", "--dir=" + directory(),
                                             "--", "--archive=" + archive()},
                               .log_path = directory() + "/sandbox.log",
                               .input = input_[0],
                               .is_isolated = true};
  KEEL_ASSIGN_OR_RETURN(sandbox_, Child::Start(options));
  KEEL_RETURN_IF_ERROR(WaitInDemo("the members", [&]() -> Result<bool> {
    const bool is_running = sandbox_->IsRunning();
    KEEL_ASSIGN_OR_RETURN(const std::string output, ReadFile(options.log_path));
    if (!is_running) return Aborted(std::string(Trim(output)));
    endpoints_ = Split(Trim(output), ',');
    return output.starts_with("127.") && output.ends_with('\n');
  }));
  const interrupt::BlockedSignals blocked;
  client_ = std::make_unique<keel::Client>(keel::Options{.endpoints = endpoints_});
  return {};
}

DemoCluster::~DemoCluster() {
  for (const int end : input_) ::close(end);
  // A sandbox that does not serve yet ignores its input, so the destructor of Child kills it.
  while (client_ && sandbox_->IsRunning()) std::this_thread::sleep_for(kDemoPollInterval);
}

Result<std::string> DemoCluster::Run(const std::string& line) const {
  Child::Options options{
      .arguments = Split(line, ' '), .log_path = directory() + "/command.log", .is_isolated = true};
  options.arguments.insert(options.arguments.begin(), {program_, PortFlag(), "--timeout=1m"});
  ::unlink(options.log_path.c_str());
  KEEL_ASSIGN_OR_RETURN(const auto command, Child::Start(options));
  KEEL_RETURN_IF_ERROR(WaitInDemo("keel-sandbox " + line, [&] { return !command->IsRunning(); }));
  KEEL_ASSIGN_OR_RETURN(const std::string output, ReadFile(options.log_path));
  if (!command->has_succeeded()) return Aborted(std::string(Trim(output)));
  return std::string(Trim(output));
}

class Tour {
 public:
  Tour(CommandContext* context, DemoCluster* cluster)
      : terminal_(context->terminal()), cluster_(*cluster) {
    // The user's own settings are for another cluster.
    environment_["KEELCTL_ENDPOINTS"] = Join(cluster->endpoints(), ",");
    environment_["KEELCTL_COMMAND_TIMEOUT"] = "20s";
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
  Status PlaceOrder();
  Status ShipOrder();
  Status KillLeader();
  Status Undo();
  Status Restore();

  void Say(const std::string& text) { terminal_.Out("\n" + text + "\n"); }
  void Echo(const std::string& line) {
    terminal_.Out("\n" + terminal_.Paint(Colour::kCyan, "$ keelctl " + line) + "\n");
  }
  // Shows and runs lines of keelctl.
  Status Run(const std::vector<std::string>& lines);
  Result<keel::Header> ReadHeader() {
    KEEL_ASSIGN_OR_RETURN(const keel::GetResult got,
                          cluster_.client().Get(keel::KeyRange::One("shop")));
    return got.header;
  }

  Terminal& terminal_;
  DemoCluster& cluster_;
  Environment environment_;
  std::string console_;
  const keel::Table<DemoOrder> orders_{"shop/orders", {IndexOn(&DemoOrder::user)}};
  const Queue<DemoShipment> shipping_{"shop/shipping"};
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
  KEEL_RETURN_IF_ERROR(orders_.Create(cluster_.client()));
  KEEL_RETURN_IF_ERROR(shipping_.Create(cluster_.client()));
  KEEL_RETURN_IF_ERROR(Transact(cluster_.client(), [this](Transaction& txn) {
    for (const auto& [key, value] : kShopKeys) txn.Put(std::string(key), std::string(value));
    orders_.Insert(txn, {"ann", "coffee", "shipped"});
    orders_.Insert(txn, {"bob", "teapot", "shipped"});
  }));
  // The tour kills the leader, so the console is that of a follower.
  KEEL_ASSIGN_OR_RETURN(const std::string leader, cluster_.Run("leader"));
  console_ = "http://" + cluster_.endpoints()[leader == "n1" ? 1 : 0] + "/console";
  terminal_.Out("Three members are running, with the data of a small shop.\n\n  Console    " +
                terminal_.Paint(Colour::kBold, console_) + "\n  Endpoints  " +
                environment_["KEELCTL_ENDPOINTS"] + "\n  Files      " + cluster_.directory() +
                " (deleted at the end)\n");
  return {};
}

Status Tour::PlaceOrder() {
  Say("Ann buys tea. Her order becomes a row of a table, and a task in the warehouse's queue.\n"
      "Two of the three members have each write on disk before it succeeds.");
  return Run({R"(table insert shop/orders '{"user":"ann","item":"tea","status":"paid"}')",
              R"(queue enqueue shop/shipping '{"order":3}')", "table query shop/orders user=ann",
              "queue list"});
}

Status Tour::ShipOrder() {
  Say("The shop watches its orders, and hears of each change at once.");
  KEEL_ASSIGN_OR_RETURN(const keel::Header header, ReadHeader());
  const std::string line =
      "watch --prefix shop/orders/ --rev " + std::to_string(header.revision.value() + 1);
  Echo(line + " &");
  const std::string output = cluster_.directory() + "/watch.log";
  KEEL_ASSIGN_OR_RETURN(
      const auto watch,
      Child::Start({.arguments = Split("/proc/self/exe " + line, ' '),
                    .environment = {"KEELCTL_ENDPOINTS=" + environment_["KEELCTL_ENDPOINTS"]},
                    .log_path = output,
                    .is_isolated = true}));
  Say("A worker claims the task. One transaction ships the order and finishes the task,\n"
      "so the order ships exactly once, even if the worker crashes.");
  const auto start_worker = [this] {
    const interrupt::BlockedSignals blocked;
    return shipping_.Work(cluster_.client(), [this](const auto& task, Transaction& txn) {
      orders_.Update(txn, task.body.order, Set(&DemoOrder::status, "shipped"));
    });
  };
  const QueueWorker worker = start_worker();
  std::string events;
  KEEL_RETURN_IF_ERROR(WaitInDemo("the watch", [&]() -> Result<bool> {
    KEEL_ASSIGN_OR_RETURN(events, ReadFile(output));
    return events.ends_with("}\n");
  }));
  Say("The watch prints:\n" + terminal_.Paint(Colour::kGreen, std::string(Trim(events))));
  return Run({"queue list"});
}

Status Tour::KillLeader() {
  KEEL_ASSIGN_OR_RETURN(const std::string leader, cluster_.Run("leader"));
  Say(leader + " is the leader. The tour kills it without warning.\n\n" +
      terminal_.Paint(Colour::kCyan, "$ keel-sandbox " + cluster_.PortFlag() + " kill " + leader));
  const auto killed = std::chrono::steady_clock::now();
  KEEL_RETURN_IF_ERROR(cluster_.Run("kill " + leader).status());
  KEEL_RETURN_IF_ERROR(cluster_.client().Put("shop/stock/coffee", "6").status());
  const auto pause = std::chrono::steady_clock::now() - killed;
  KEEL_ASSIGN_OR_RETURN(const std::string successor, cluster_.Run("leader"));
  Say(successor + " has taken over. The next write succeeded " +
      std::to_string(pause / std::chrono::milliseconds(1)) + " ms after the kill.");
  KEEL_RETURN_IF_ERROR(Run({"status"}));
  Say("The console shows this too. When you go on, " + leader + " restarts and catches up.");
  return {};
}

Status Tour::Undo() {
  KEEL_ASSIGN_OR_RETURN(const keel::Header header, ReadHeader());
  const std::string good = std::to_string(header.revision.value());
  Say("At revision " + good + " all is well. Then a script goes wrong.");
  KEEL_RETURN_IF_ERROR(Run({"put shop/prices/teapot 0.24", "del shop/prices/tea"}));
  Say("The history shows what happened, and one command takes it back.");
  return Run(
      {"history shop/ --from " + good, "undo --prefix shop/ --to-revision " + good + " --yes"});
}

Status Tour::Restore() {
  KEEL_ASSIGN_OR_RETURN(const keel::Header header, ReadHeader());
  {
    // Reading waits until the archive has the last write.
    KEEL_ASSIGN_OR_RETURN(
        const auto archive,
        keel::OpenArchive(cluster_.client(),
                          {.directory = cluster_.archive(), .work_directory = cluster_.directory()},
                          backup::Keys()));
    const Status archived = WaitInDemo("the archive", [&] {
      return archive->Read(keel::KeyRange::One("shop"), header.revision).ok();
    });
    KEEL_RETURN_IF_ERROR(archived);
  }
  Say("Now the worst case: the tour kills all members and deletes their disks.\n"
      "Only the archive is left, to which the cluster has copied every write.");
  KEEL_ASSIGN_OR_RETURN(const auto listed, keel::Cluster(cluster_.client()).List({}));
  KEEL_RETURN_IF_ERROR(cluster_.Run("kill all").status());
  std::vector<std::string> peers;
  for (const keel::Member& member : listed.members) {
    peers.push_back(member.name + "=" + member.peer_urls.front());
    std::error_code error;
    std::filesystem::remove_all(cluster_.directory() + "/" + member.name, error);
    if (error) return ErrnoStatus(error.value(), "deleting the data of " + member.name);
  }
  std::ranges::sort(peers);
  const std::vector<std::string> words = {"restore",
                                          cluster_.archive(),
                                          "--replace",
                                          "--force",
                                          "--name=n1",
                                          "--data-dir=" + cluster_.directory() + "/n1",
                                          "--initial-cluster=" + Join(peers, ",")};
  Say("The tour knows that all members are gone, so --force skips the wait for signs of life.");
  Echo(Join(words, " \\\n    "));
  if (RunLine(words, environment_, &terminal_) != ExitCode::kSuccess)
    return interrupt::StopRequested() ? Cancelled("interrupted") : Aborted("the restore failed");
  Say("The tour starts all three members.");
  KEEL_RETURN_IF_ERROR(cluster_.Run("heal").status());
  KEEL_RETURN_IF_ERROR(Run({"table query shop/orders"}));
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
  constexpr Step kSteps[] = {{"place an order", &Tour::PlaceOrder},
                             {"ship it", &Tour::ShipOrder},
                             {"kill the leader", &Tour::KillLeader},
                             {"undo", &Tour::Undo},
                             {"restore", &Tour::Restore}};
  int number = 0;
  for (const Step& step : kSteps) {
    const std::string title = std::to_string(++number) + " of 5: " + std::string(step.title);
    const Choice choice = Ask("step " + title);
    if (choice != Choice::kContinue) return choice == Choice::kExplore;
    KEEL_RETURN_IF_ERROR(cluster_.Run("heal").status());
    Say(terminal_.Paint(Colour::kBold, "Step " + title));
    KEEL_RETURN_IF_ERROR((this->*step.run)());
  }
  return true;
}

Status Tour::Explore() {
  KEEL_RETURN_IF_ERROR(cluster_.Run("heal").status());
  Say("The cluster is yours. Open " + console_ +
      ", or type commands of keelctl:\n"
      "`tree`, `history shop/`, `table query shop/orders`, `help`. `exit` ends the demo.");
  // At a terminal, Ctrl-C ends only the command or the line.
  const bool is_typed = isatty(STDIN_FILENO) == 1;
  while (!interrupt::StopRequested()) {
    if (is_typed) terminal_.Out("keel> ");
    const std::optional<std::string> line = terminal_.ReadLine(/*take_unended=*/true);
    const std::string_view text = line.has_value() ? Trim(*line) : "";
    if (text == "exit" || text == "quit" || (!line && !interrupt::StopRequested())) break;
    if (const auto words = SplitWords(text); !words.ok()) {
      terminal_.Note("Error: " + std::string(words.status().message()));
    } else if (!words->empty()) {
      (void)RunLine(*words, environment_, &terminal_);
    }
    if (is_typed && interrupt::ClearCtrlC()) terminal_.Out("\n");
  }
  return {};
}

Status RunTour(CommandContext& context) {
  DemoCluster cluster;
  KEEL_RETURN_IF_ERROR(cluster.Start(context.Variable("PATH")));
  Tour tour(&context, &cluster);
  KEEL_RETURN_IF_ERROR(tour.Welcome());
  KEEL_ASSIGN_OR_RETURN(const bool explores,
                        context.flags().Switch("no-tour") ? true : tour.Guide());
  return explores ? tour.Explore() : Status();
}

ExitCode RunDemo(CommandContext& context) {
  const Status ended = RunTour(context);
  if (!ended.ok() && !interrupt::StopRequested()) return context.Fail(ended);
  context.Out("\nThe demo has stopped its members and deleted their data.\n");
  return ExitCode::kSuccess;
}

constexpr Flag kDemoFlags[] = {
    {"no-tour", 0, FlagKind::kSwitch, "false", "skip the tour, and go straight to the prompt"}};
constexpr std::string_view kDemoDetails =
    "Starts three members on free ports of this machine, with the data of a small shop. The tour\n"
    "takes an order through a table and a queue, kills the leader, undoes a mistake and restores "
    "a\n"
    "backup. It then deletes all data. It needs keeld and keel-sandbox beside keelctl or in "
    "PATH.\n";

const Registration kDemoCommand(heading::kStart, 10,
                                {{"demo", "[options]",
                                  "Starts a temporary cluster with sample data, and gives a tour",
                                  RunDemo, kDemoDetails, kDemoFlags}});

}  // namespace
}  // namespace keel::ctl
