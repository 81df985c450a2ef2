// Tests which events the nemesis records.
#include "jepsen/nemesis/nemesis.h"

#include <algorithm>
#include <thread>

#include "tests/unit/jepsen/cluster/fake_nodes.h"

namespace keel::jepsen {
namespace {

using std::chrono::milliseconds;
using NemesisTest = FakeNodesTest;

bool Sleep(milliseconds time) {
  std::this_thread::sleep_for(time);
  return true;
}

// A fake node that ignores SIGTERM is killed after 300 ms. Clients notice the fault from its
// beginning, so its event must carry the time of the beginning.
TEST_F(NemesisTest, RecordsTheStartOfAFaultAndItsNotes) {
  Start(Target::kEtcd, "stubborn");
  Client client(cluster_->network(), cluster_->size(), 1);
  FaultContext arena(cluster_.get(), &client, nullptr, Sleep);
  Nemesis nemesis(&arena);
  // The nemesis skips a fault that has less than a second left, so this one lasts longer than a
  // pause of a busy machine.
  const Status ran = nemesis.Run({{.kind = "restart", .begin_ms = 0, .end_ms = 4'000, .seed = 1}});
  ASSERT_TRUE(ran.ok()) << ran;
  const Status healed = nemesis.Heal();
  ASSERT_TRUE(healed.ok()) << healed;
  cluster_->network()->Stop();
  client.Close();

  const auto& events = nemesis.events();
  ASSERT_EQ(nemesis.notes().size(), 3U) << "expected one note for each member";
  EXPECT_EQ(nemesis.notes()[0].substr(0, 16), "n1 did not exit ");
  ASSERT_GE(events.size(), 3U);
  EXPECT_EQ(events[0].f, "start-restart");
  const auto note = std::find_if(events.begin(), events.end(),
                                 [](const Event& event) { return event.f == "note"; });
  ASSERT_NE(note, events.end());
  EXPECT_GE(*note->time_ns - *events[0].time_ns, 300'000'000);
  EXPECT_TRUE(std::is_sorted(events.begin(), events.end(), [](const Event& a, const Event& b) {
    return *a.time_ns < *b.time_ns;
  }));
}

// A fake node never syncs, so nothing confirms that its disk is slow.
TEST_F(NemesisTest, RecordsAFaultWhoseEffectIsUnknown) {
  MakeDirectory();
  auto shims = Shims::Make({.directory = directory_, .library = "/dev/null", .nodes = 3});
  ASSERT_TRUE(shims.ok()) << shims.status();
  StartIn(Target::kKeel,
          [](size_t) { return std::vector{std::string(kStopModeVariable) + "=polite"}; });
  Client client(cluster_->network(), cluster_->size(), 1);
  FaultContext arena(cluster_.get(), &client, shims->get(), Sleep);
  Nemesis nemesis(&arena);
  const Status ran =
      nemesis.Run({{.kind = "slow-disk", .begin_ms = 0, .end_ms = 4'000, .seed = 1}});
  cluster_->network()->Stop();
  client.Close();

  ASSERT_TRUE(ran.ok()) << ran;
  ASSERT_GE(nemesis.events().size(), 2U);
  EXPECT_EQ(nemesis.events()[0].f, "start-attempted-slow-disk");
  EXPECT_EQ(nemesis.events()[1].f, "stop-attempted-slow-disk");
}

TEST_F(NemesisTest, WaitsForADeferredTaskOnlyWhileItMakesProgress) {
  Start(Target::kEtcd, "stubborn");
  Client client(cluster_->network(), cluster_->size(), 1);
  FaultContext arena(cluster_.get(), &client, nullptr,
                     [](milliseconds) { return Sleep(milliseconds(1)); });
  int steps_left = 200;
  const auto work = [&]() -> Result<bool> {
    if (steps_left == 0) return false;
    --steps_left;
    arena.NoteProgress();
    return false;
  };
  arena.AddDeferredTask({.what = "getting stuck", .work = work});
  EXPECT_EQ(Nemesis(&arena).Heal(milliseconds(10)).code(), Code::kDeadlineExceeded);
  EXPECT_EQ(steps_left, 0);
  cluster_->network()->Stop();
  client.Close();
}

// A node that is paused or gets no CPU time may exit only after the disk fault has ended.
TEST_F(NemesisTest, RestartsANodeThatExitsAfterItsDiskFaultEnded) {
  MakeDirectory();
  auto shims = Shims::Make({.directory = directory_, .library = "/dev/null", .nodes = 3});
  ASSERT_TRUE(shims.ok()) << shims.status();
  StartIn(Target::kKeel, [&](size_t node) {
    std::vector<std::string> environment = (*shims)->EnvironmentOf(node);
    std::erase_if(environment, [](const std::string& each) { return each.starts_with("LD_"); });
    environment.push_back(std::string(kStopModeVariable) + "=late");
    return environment;
  });
  Client client(cluster_->network(), cluster_->size(), 1);
  FaultContext arena(cluster_.get(), &client, shims->get(), Sleep);
  Prng prng(1);
  const auto fault = FindFault("disk-full")->make();
  const auto effect = fault->Start(&arena, &prng);
  ASSERT_TRUE(effect.ok()) << effect.status();
  ASSERT_EQ(*effect, Effect::kConfirmed);
  const std::string victim = fault->what();
  const size_t node = static_cast<size_t>(victim.back() - '1');
  ASSERT_TRUE(cluster_->PauseNode(node).ok());
  ASSERT_TRUE(fault->Stop(&arena).ok());
  ASSERT_TRUE(cluster_->ResumeNode(node).ok());
  while (!arena.deferred_tasks().empty()) {
    const Status alive = cluster_->CheckAlive();
    ASSERT_TRUE(alive.ok()) << alive;
    const Status done = arena.RunDeferredTasks();
    ASSERT_TRUE(done.ok()) << done;
    Sleep(milliseconds(2));
  }
  EXPECT_EQ(cluster_->StateOf(node), Cluster::NodeState::kRunning);
  EXPECT_FALSE(cluster_->MayEnd(node)) << "after the restart the node must not exit again";
  cluster_->network()->Stop();
  client.Close();
}

}  // namespace
}  // namespace keel::jepsen

int main(int argc, char** argv) { return keel::jepsen::RunTests(argc, argv); }
