// Runs one workload of load.h against a cluster:
//
// client_load --mode coroutines|locks|once|silence|watch --endpoints A,B,C
#include <gflags/gflags.h>

#include <iostream>
#include <sstream>

#include "tests/system/sdk/load.h"

DEFINE_string(mode, "", "coroutines, locks, once, silence or watch");
DEFINE_string(endpoints, "", "client addresses of the cluster, separated by commas");
DEFINE_uint64(count, 1000,
              "number of puts in `once`, of changes in `watch`, and of operations in `coroutines` "
              "if --seconds is 0; if both are 0, `coroutines` runs until its input ends");
DEFINE_uint64(seconds, 10, "duration of `coroutines` and `locks`, in seconds");
DEFINE_uint64(in_flight, 64, "number of coroutines, or of puts that may run at once");
DEFINE_uint64(seed, 1, "seed of the random network faults");

int main(int argc, char** argv) {
  gflags::ParseCommandLineFlags(&argc, &argv, true);
  keel::LoadOptions options{.count = FLAGS_count,
                            .seconds = FLAGS_seconds,
                            .in_flight = FLAGS_in_flight,
                            .seed = FLAGS_seed};
  std::stringstream text(FLAGS_endpoints);
  for (std::string each; std::getline(text, each, ',');) options.endpoints.push_back(each);
  bool is_ok = false;
  if (FLAGS_mode == "coroutines") {
    is_ok = keel::LoadCoroutines(options);
  } else if (FLAGS_mode == "once") {
    is_ok = keel::LoadOnce(options);
  } else if (FLAGS_mode == "watch") {
    is_ok = keel::LoadWatch(options);
  } else if (FLAGS_mode == "silence") {
    is_ok = keel::LoadSilence(options);
  } else if (FLAGS_mode == "locks") {
    is_ok = keel::LoadLocks(options);
  } else {
    std::cerr << "invalid --mode: want coroutines, locks, once, silence or watch\n";
  }
  std::cout << (is_ok ? "ok" : "FAILED") << std::endl;
  return is_ok ? 0 : 1;
}
