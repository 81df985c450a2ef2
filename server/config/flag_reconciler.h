// Compares a member's flags with the settings of its cluster. It proposes a flag as the first value
// of its setting, logs each change of a setting, and reports the flags that a setting overrides.
// A member with a key also switches the setting encryption-at-rest on.
//
// It belongs to `executor`, and must be destroyed after that and the node's roles have ended.
#pragma once

#include <map>
#include <string>

#include "base/executor.h"
#include "kv/index/settings.h"
#include "server/config/config.h"
#include "server/metrics/page.h"
#include "server/node/node.h"

namespace keel::server {

// Adds keel_flag_overridden. Any thread may call this.
void AddOverriddenFlags(const Config& config, const kv::Settings& settings, metrics::Page* page);

class FlagReconciler {
 public:
  FlagReconciler(const Config& config, node::Node* node, Executor* executor)
      : config_(config), node_(node), executor_(executor) {}
  void Start() { Poll(); }

 private:
  void Poll();
  void ProposeFirstValues(const kv::Settings& settings);
  void LogChanges(const kv::Settings& settings);

  const Config& config_;
  node::Node* const node_;
  Executor* const executor_;
  bool is_proposing_ = false;
  bool must_report_key_ = config_.has_encryption_key();
  std::map<kv::Setting, std::string> logged_;
};

}  // namespace keel::server
