// keeld as the next release would be: it supports one more cluster version. The tests of upgrades
// run it beside the real one.
#include "server/keeld.h"

int main(int count, char** arguments) {
  return keel::server::Main(count, arguments,
                            {.name = "99.0.0", .version_max = keel::node::kClusterVersionMax + 1});
}
