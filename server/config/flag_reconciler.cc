#include "server/config/flag_reconciler.h"

#include <utility>

#include "server/log/log.h"

namespace keel::server {

namespace {

constexpr uint64_t kReconcileEveryUs = 250'000;

bool IsFlagOverridden(const Config& config, const kv::Settings& settings, kv::Setting id) {
  const kv::SettingValue* const value = settings.Find(id);
  if (value == nullptr || !config.setting_flags.contains(id)) return false;
  const auto flag = kv::SettingValue::Parse(id, config.setting_flags.at(id));
  return flag.has_value() && !flag->IsEquivalent(*value);
}

}  // namespace

void AddOverriddenFlags(const Config& config, const kv::Settings& settings, metrics::Page* page) {
  for (const kv::SettingInfo& info : kv::kSettings) {
    if (info.rule == kv::FlagRule::kNone) continue;
    page->Add({"keel_flag_overridden",
               "1 if this member has the flag, and the cluster's setting has another value."},
              IsFlagOverridden(config, settings, info.id) ? 1 : 0,
              {{"flag", std::string(info.name)}});
  }
}

void FlagReconciler::Poll() {
  executor_->PostAfter(kReconcileEveryUs, [this] { Poll(); });
  const auto view = node_->view();
  if (!is_proposing_) ProposeFirstValues(view->settings());
  if (node_->holds_state()) LogChanges(view->settings());
}

// This member's settings may be old, so the log decides whether a value is the first.
void FlagReconciler::ProposeFirstValues(const kv::Settings& settings) {
  kv::SettingsOp op;
  for (const kv::SettingInfo& info : kv::kSettings) {
    if (info.rule == kv::FlagRule::kEtcd || !config_.setting_flags.contains(info.id) ||
        settings.Find(info.id) != nullptr) {
      continue;
    }
    op.changes.push_back(
        {info.id, kv::SettingAction::kSetFirst, config_.setting_flags.at(info.id)});
    if (info.id != kv::Setting::kArchive) continue;
    op.changes.push_back({kv::Setting::kArchiveEncrypted, kv::SettingAction::kSetFirst,
                          config_.archive_key_file.empty() ? "" : "yes"});
  }
  // This happens only once for each start, so that an operator can drop the encryption.
  if (settings.has_encryption_at_rest()) must_report_key_ = false;
  if (must_report_key_)
    op.changes.push_back({kv::Setting::kEncryptionAtRest, kv::SettingAction::kSet, "true"});
  if (op.changes.empty()) return;
  is_proposing_ = true;
  node_->Propose({.command = Payload::Of(kv::EncodeClusterCommand(std::move(op))),
                  .essential = true,
                  .done = [this](const node::ProposalOutcome& outcome) {
                    executor_->Post(
                        [this, is_applied = std::holds_alternative<node::Applied>(outcome)] {
                          is_proposing_ = false;
                          if (is_applied) must_report_key_ = false;
                        });
                  }});
}

void FlagReconciler::LogChanges(const kv::Settings& settings) {
  for (const kv::SettingInfo& info : kv::kSettings) {
    const kv::SettingValue* const value = settings.Find(info.id);
    if (value == nullptr) {
      if (logged_.erase(info.id) != 0) KEEL_LOG(kInfo, "setting_reset").Word("name", info.name);
      continue;
    }
    if (logged_.contains(info.id) && logged_[info.id] == value->text) continue;
    logged_[info.id] = value->text;
    KEEL_LOG(kInfo, "setting").Word("name", info.name).Text("value", value->text);
    if (info.id == kv::Setting::kEncryptionAtRest && value->number != 0 &&
        !config_.has_encryption_key()) {
      KEEL_LOG(kWarning, "not_encrypted")
          .Text("reason",
                "the cluster has encryption at rest, but this member stores its data in plain "
                "text: restart it with --encryption-key-file");
    }
    if (!IsFlagOverridden(config_, settings, info.id)) continue;
    KEEL_LOG(kWarning, "flag_overridden")
        .Word("name", info.name)
        .Text("flag", config_.setting_flags.at(info.id))
        .Text("setting", value->text)
        .Text("reason",
              "the cluster's setting holds: remove the flag, or change the setting with keelctl "
              "settings set");
  }
}

}  // namespace keel::server
