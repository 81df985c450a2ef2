// rollout status and instances: the releases and drafts, and who runs what.
#include <map>

#include "keel/pages.h"
#include "tools/keelctl/commands/all.h"
#include "tools/keelctl/commands/rollout/common.h"
#include "tools/keelctl/output/print_changes.h"
#include "tools/keelctl/output/table.h"
#include "tools/keelctl/rollout/describe.h"

namespace keel::ctl {
namespace {

std::string DescribeField(const std::string& name, const std::string& value) {
  return value.empty() ? "" : "  " + name + ": " + Printable(value) + "\n";
}

std::string DescribeProblem(const Terminal& terminal, const Status& problem) {
  return problem.ok()
             ? ""
             : terminal.Paint(Colour::kYellow, "! " + std::string(problem.message())) + "\n";
}

// Returns "promoted", "candidate" or "old".
std::string NameVersion(const RolloutState& state, const std::string& promoted,
                        const std::string& version) {
  if (version == promoted) return "promoted";
  return state.release.has_value() && version == state.release->version ? "candidate" : "old";
}

struct StatusScreen {
  std::string text;
  JsonObject json;
};

void AddVersions(const RolloutState& state, const std::vector<StoredReport>& reports,
                 StatusScreen* screen) {
  const std::string promoted = state.promoted.version();
  std::map<std::string, size_t> counts;
  size_t rejecting = 0;
  for (const client::InstanceReport& report : reports) {
    ++counts[report.version];
    if (report.rejected.has_value() && report.rejected->version == promoted) ++rejecting;
  }
  screen->text += "The promoted version of " + Printable(state.promoted.prefix) + " is " +
                  promoted + ", with " + std::to_string(state.promoted.values.size()) + " keys.\n";
  if (reports.empty()) screen->text += "  No running instance has loaded it.\n";
  JsonObject versions;
  for (const auto& [version, count] : counts) {
    screen->text += "  " + Printable(version) + " (" + NameVersion(state, promoted, version) +
                    ") runs on " + CountInstances(count) + ".\n";
    versions.Unsigned(version, count);
  }
  if (rejecting > 0) {
    screen->text += "  " + CountInstances(rejecting) +
                    " rejected the promoted version: see keelctl instances.\n";
  }
  screen->json.Text("prefix", state.promoted.prefix)
      .Text("version", promoted)
      .Raw("instances_by_version", versions.End());
}

void AddRelease(const Terminal& terminal, const RolloutState& state, const Uptake& uptake,
                StatusScreen* screen) {
  const client::Release& release = *state.release;
  const std::vector<client::Change> changes = state.ChangesTo(state.candidate.values);
  screen->text +=
      "\nThe candidate " + Printable(release.version) + " goes to " + DescribeTargets(release) +
      ".\n" + DescribeField("note", release.note) + DescribeField("proposed by", release.proposer) +
      DescribeField("released by", release.releaser) + DiffText(terminal, changes) +
      std::to_string(uptake.chosen) + " chosen: " + std::to_string(uptake.running) + " running, " +
      std::to_string(uptake.silent.size()) + " waiting, " +
      std::to_string(uptake.rejecting.size()) + " rejected" + DescribeRejections(uptake) + "\n";
  screen->json.Raw("release", release.Encode())
      .Raw("changes", ChangesJson(changes))
      .Raw("instances", UptakeJson(uptake).End());
}

void AddDraft(const Terminal& terminal, const Rollout& rollout, const RolloutState& state,
              const StoredConfig& stored, StatusScreen* screen) {
  const client::Draft draft = client::Draft::Parse(stored.head->value).value_or(client::Draft());
  const std::string id = client::ConfigFingerprint(stored.values);
  const std::string proposer =
      rollout.FindAuthor(stored.prefix, stored.head->mod_revision, draft.proposer);
  const std::vector<client::Change> changes = state.ChangesTo(stored.values);
  const Status problem = state.CheckDraft(stored);
  screen->text += "\nThe draft has the id " + id + ".\n" + DescribeField("note", draft.note) +
                  DescribeField("proposed by", proposer) + DiffText(terminal, changes) +
                  DescribeProblem(terminal, problem);
  screen->json.Raw("draft", JsonObject()
                                .Text("id", id)
                                .Text("note", draft.note)
                                .Text("proposer", proposer)
                                .Raw("changes", ChangesJson(changes))
                                .Text("problem", problem.message())
                                .End());
}

Status ShowOneConfig(Context& context, const Rollout& rollout) {
  KEEL_ASSIGN_OR_RETURN(const RolloutState state, rollout.Read());
  KEEL_ASSIGN_OR_RETURN(const auto reports, rollout.ReadReports());
  const Result<StoredConfig> draft = rollout.ReadDraft();
  if (draft.status().code() != Code::kPermissionDenied) KEEL_RETURN_IF_ERROR(draft.status());
  const Terminal& terminal = context.terminal();
  StatusScreen screen;
  AddVersions(state, reports, &screen);
  if (state.release.has_value())
    AddRelease(terminal, state, rollout.CountUptake(*state.release, reports), &screen);
  if (state.release_key.has_value()) {
    const Status problem = state.CheckPromotable();
    screen.text += DescribeProblem(terminal, problem);
    screen.json.Text("problem", problem.message());
  } else {
    screen.text += "\nThere is no release.\n";
  }
  if (draft.ok() && draft->head.has_value()) AddDraft(terminal, rollout, state, *draft, &screen);
  context.Out(WantsJson(context) ? screen.json.End() + "\n" : screen.text);
  return {};
}

Status ShowAllConfigs(Context& context, const client::Client& client) {
  Table table{.heading = {"PREFIX", "KIND", "VERSION", "GOES TO", "NOTE"}};
  JsonArray json;
  for (const std::string family : {client::kReleasesPrefix, client::kDraftsPrefix}) {
    const std::string kind = family == client::kDraftsPrefix ? "draft" : "release";
    client::Pages pages = client::Kv(&client).List(client::KeyRange::Prefix(family));
    for (const client::KeyValue& kv : pages) {
      // A draft has the fields of a release that this table needs.
      const auto found = kv.key.ends_with('/') ? client::Release::Parse(kv.value) : std::nullopt;
      if (!found.has_value() || found->version.empty()) continue;
      const std::string prefix = kv.key.substr(family.size());
      table.rows.push_back({Printable(prefix), kind, Printable(found->version),
                            DescribeTargets(*found),
                            found->note.empty() ? "" : Printable(found->note)});
      json.Add(JsonObject()
                   .Text("prefix", prefix)
                   .Text("kind", kind)
                   .Text("version", found->version)
                   .Text("note", found->note)
                   .End());
    }
    if (pages.status().code() == Code::kPermissionDenied) {
      return FailedPrecondition(
          "you may not list the releases of all configs: name one with --prefix");
    }
    KEEL_RETURN_IF_ERROR(pages.status());
  }
  context.Out(WantsJson(context)   ? json.End() + "\n"
              : table.rows.empty() ? "no releases and no drafts\n"
                                   : table.DrawPlain());
  return {};
}

Status ShowInstances(Context& context, const Rollout& rollout, const client::Client& client) {
  const auto reports = rollout.ReadReports();
  if (reports.status().code() == Code::kPermissionDenied && rollout.prefix().empty()) {
    return FailedPrecondition("you may not list the instances of all configs: name a prefix");
  }
  KEEL_RETURN_IF_ERROR(reports.status());
  Table table{.heading = {"PREFIX", "INSTANCE", "LABELS", "VERSION", "REJECTED"}};
  JsonArray json;
  std::optional<RolloutState> state;
  std::string promoted;
  for (const client::InstanceReport& report : *reports) {
    if (!state.has_value() || state->promoted.prefix != report.prefix) {
      KEEL_ASSIGN_OR_RETURN(state, Rollout(&client, report.prefix).Read());
      promoted = state->promoted.version();
    }
    const std::optional<client::Rejection>& rejected = report.rejected;
    table.rows.push_back(
        {Printable(report.prefix), Printable(report.instance.name),
         DescribeLabels(report.instance.labels),
         Printable(report.version) + " (" + NameVersion(*state, promoted, report.version) + ")",
         rejected.has_value() ? Printable(rejected->version + ": " + rejected->reason) : ""});
    json.Add(report.Encode());
  }
  context.Out(WantsJson(context)   ? json.End() + "\n"
              : table.rows.empty() ? "no instances\n"
                                   : table.DrawPlain());
  return {};
}

}  // namespace

ExitCode RunRolloutStatus(Context& context) {
  return RunWithRollout(context, PrefixNeed::kOptional,
                        [&](const Rollout& rollout, const client::Client& client) {
                          return rollout.prefix().empty() ? ShowAllConfigs(context, client)
                                                          : ShowOneConfig(context, rollout);
                        });
}

ExitCode RunInstances(Context& context) {
  return RunWithRollout(context, PrefixNeed::kOptional,
                        [&](const Rollout& rollout, const client::Client& client) {
                          return ShowInstances(context, rollout, client);
                        });
}

}  // namespace keel::ctl
