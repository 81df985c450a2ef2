// An archiver in a simulated world, with its executors, as in a member's process.
// The objects in Place must outlive it. One thread.
#pragma once

#include <functional>
#include <string>
#include <utility>

#include "server/backup/archiver/archiver.h"
#include "tests/support/node/world.h"

namespace keel::node_test {

struct SimArchiver {
  static constexpr SimExecutor::Pace kUsual{.least_us = 0, .most_us = 20'000};

  struct Place {
    World* world = nullptr;
    const Clock* clock = nullptr;          // the clock of the member
    backup::ObjectStore* store = nullptr;  // at the address of the archive
    server::ArchiveSource* source = nullptr;
    decltype(server::Archiver::Environment::open) open = {};
  };
  using LogFunction = std::function<void(bool is_error, const std::string& line)>;
  SimArchiver(
      const Place& place, const server::Archiver::Options& options,
      const LogFunction& log = [](bool, const std::string&) {})
      : ship(place.world, kUsual),
        base(place.world, {}),
        check(place.world, {}),
        mark(place.world, {}),
        archiver(options, {.clock = place.clock,
                           .executor = &ship,
                           .base_executor = &base,
                           .check_executor = &check,
                           .mark_executor = &mark,
                           .place = place.store,
                           .source = place.source,
                           .open = place.open,
                           .log = [log](bool is_error, const LogEvent& event) {
                             log(is_error, event.ToString());
                           }}) {
    archiver.Start();
  }

  SimExecutor ship;
  SimExecutor base;
  SimExecutor check;
  SimExecutor mark;
  server::Archiver archiver;
};

}  // namespace keel::node_test
