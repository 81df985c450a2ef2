// schema set, show, list and remove. A schema is an ordinary key (schema/prefix_schema.h), so these
// commands need no calls of their own.
#include <utility>

#include "base/fs/read_file.h"
#include "base/schema_prefix.h"
#include "schema/prefix_schema.h"
#include "tools/keelctl/calls/methods.h"
#include "tools/keelctl/cli/progress.h"
#include "tools/keelctl/commands/all.h"
#include "tools/keelctl/commands/config/input.h"
#include "tools/keelctl/commands/walk.h"
#include "tools/keelctl/config/config_files.h"
#include "tools/keelctl/output/json.h"
#include "tools/keelctl/output/print_changes.h"
#include "tools/keelctl/output/table.h"
#include "tools/keelctl/text/go_text.h"
#include "tools/keelctl/text/spelling.h"
#include "tools/keelctl/text/units.h"

namespace keel::ctl {
namespace {

using schema::SchemaTarget;

constexpr size_t kViolationsShownMax = 100;

// Returns all schemas that the user may mean by a prefix, in the order of their scopes.
std::vector<SchemaTarget> TargetsOf(const std::string& prefix) {
  return {{SchemaTarget::Scope::kValues, prefix},
          {SchemaTarget::Scope::kYaml, prefix},
          {SchemaTarget::Scope::kTree, AsDirectory(prefix)}};
}

// Returns the JSON of the schema in a file.
Result<std::string> ReadSchemaFile(const CommandContext& context, const std::string& path) {
  KEEL_ASSIGN_OR_RETURN(std::string text,
                        path == "-" ? context.terminal().ReadAll() : ReadFile(path));
  if (schema::ParseJson(text).ok()) return text;
  const std::string format = FormatOfFile(path);
  const auto documents = ParseDocuments(format.empty() ? "yaml" : format, text);
  if (!documents.ok()) return documents.status().WithContext(path);
  if (documents->size() != 1) return InvalidArgument(path + ": want one document");
  return ToJson(documents->front(), schema::JsonStyle::kIndented) + "\n";
}

void WarnOfUselessParts(const CommandContext& context, const schema::Schema& schema) {
  const std::vector<std::string_view> keywords = schema::Schema::ListKeywords();
  for (const auto& [location, name] : schema.FindUnknownKeywords()) {
    const std::string meant = FindSimilarWord(name, keywords);
    context.terminal().Note("Warning: " + Quote(name) + " at " + Printable(location) +
                            " is not a keyword of JSON Schema, so it checks nothing" +
                            (meant.empty() ? "" : "; did you mean " + Quote(meant) + "?"));
  }
  if (schema.has_rules()) return;
  context.terminal().Note(
      "Warning: this schema has no rule, so it accepts every document. Is the file a JSON Schema, "
      "with keywords such as type, properties and required?");
}

// A member that checks schemas refuses an invalid one, even in a branch that never runs.
Status CheckMembersEnforce(Calls& calls, const std::string& key) {
  pb::TxnRequest probe;
  pb::PutRequest* put = probe.add_failure()->mutable_request_put();
  put->set_key(key);
  put->set_value("not a schema");
  const std::vector<std::string>& endpoints = calls.options().endpoints;
  const auto answers = QueryEach(endpoints, [&](const std::string& endpoint) {
    return calls.At<pb::TxnResponse>(endpoint, method::kTxn, probe).status();
  });
  Status status = answers.front();
  for (size_t i = 0; i < answers.size(); ++i) {
    if (answers[i].ok()) {
      return FailedPrecondition("schemas need Keel, but " + endpoints[i] +
                                " is etcd, which would not check them");
    }
    if (answers[i].message().find(schema::kInvalidSchema) != std::string::npos) status = {};
  }
  return status;
}

struct Violations {
  uint64_t keys = 0;  // all keys under the prefix
  uint64_t count = 0;
  std::vector<std::string> shown;
  // The keys break a schema for each value, but satisfy it as a tree.
  bool suggests_tree = false;
};

Result<Violations> FindViolations(CommandContext& context, const schema::PrefixSchema& schema) {
  const bool is_tree = schema.target.scope == SchemaTarget::Scope::kTree;
  const std::string directory = AsDirectory(schema.target.prefix);
  Violations found;
  const auto note = [&](const Status& status) {
    if (!status.ok() && ++found.count <= kViolationsShownMax)
      found.shown.emplace_back(status.message());
  };
  schema::Keys tree;
  size_t tree_bytes = 0;
  Progress progress(&context.terminal(), {.what = "checking", .write = HumanCount});
  const auto take = [&](const mvccpb::KeyValue& kv) {
    progress.Update(++found.keys);
    schema::Budget budget;
    if (!is_tree) note(schema.CheckValue({kv.key(), kv.value()}, &budget));
    if (is_tree && (kv.lease() != 0 || kv.expires_at_ms() != 0))
      note(schema::LeaseNotAllowed(kv.key()));
    // One key beyond a limit is enough for the error.
    const bool has_room =
        tree.size() <= schema::kTreeKeysMax && tree_bytes <= schema::kTreeBytesMax;
    if (has_room && kv.key().starts_with(directory)) {
      tree.emplace(kv.key().substr(directory.size()), kv.value());
      tree_bytes += kv.key().size() - directory.size() + kv.value().size();
    }
    return true;
  };
  const auto walked = WalkPrefix(
      context.calls(), {.prefix = schema.target.prefix},
      [&](uint64_t total) { progress.SetTotal(total); }, take);
  KEEL_RETURN_IF_ERROR(walked.status());
  schema::Budget budget;
  const bool has_tree = !tree.empty();
  const Status as_tree = schema.CheckTree(std::move(tree), &budget);
  if (is_tree) note(as_tree);
  found.suggests_tree = !is_tree && has_tree && as_tree.ok();
  return found;
}

// Returns the revision. The prefix loses its schemas of the other scopes.
Result<int64_t> StoreSchema(Calls& calls, const SchemaTarget& target, const std::string& json) {
  pb::TxnRequest request;
  for (const SchemaTarget& other : TargetsOf(target.prefix)) {
    if (other.scope == target.scope) continue;
    request.add_success()->mutable_request_delete_range()->set_key(other.Key());
  }
  pb::PutRequest* put = request.add_success()->mutable_request_put();
  put->set_key(target.Key());
  put->set_value(json);
  KEEL_ASSIGN_OR_RETURN(const auto answer, calls.Any<pb::TxnResponse>(method::kTxn, request));
  return answer.header().revision();
}

// `revision` is 0 if the schema was not set.
ExitCode ReportSchema(CommandContext& context, const SchemaTarget& target, const Violations& found,
                      int64_t revision) {
  const auto simple = [&] {
    std::string text;
    for (const std::string& line : found.shown) text += line + "\n";
    if (found.count > found.shown.size())
      text += "and " + std::to_string(found.count - found.shown.size()) + " more\n";
    text += "existing keys: " + std::to_string(found.keys) +
            ", violations: " + std::to_string(found.count) + "\n";
    if (revision == 0) return text;
    if (found.keys == 0 && target.scope == SchemaTarget::Scope::kValues) {
      text += "for a file that `apply` spreads over many keys, add --tree\n";
    }
    return text + "the schema checks " + target.Describe() + " from revision " +
           std::to_string(revision) + " on\n";
  };
  const auto json = [&] {
    JsonArray shown;
    for (const std::string& line : found.shown) shown.Add(JsonString(line));
    return JsonObject()
               .Number("revision", revision)
               .Unsigned("keys", found.keys)
               .Unsigned("violation_count", found.count)
               .Raw("violations", shown.End())
               .End() +
           "\n";
  };
  const ExitCode code = context.Print(Show(context.style(), {simple, json}));
  if (found.count == 0 || (revision != 0 && context.flags().Switch("force"))) return code;
  if (revision != 0) {
    return context.Fail(ExitCode::kError,
                        "keys that were written meanwhile break the schema: correct them");
  }
  return context.Fail(
      ExitCode::kError,
      found.suggests_tree
          ? "the schema was not set: the keys satisfy it only as one document, so add --tree"
      : !found.shown.empty() && found.shown.front().find("must be JSON") != std::string::npos
          ? "the schema was not set: add --yaml if the values are YAML, correct them, or add "
            "--force"
          : "the schema was not set: correct the keys, or add --force");
}

// Runs `add` for all schemas of the prefix in one transaction.
Result<pb::TxnResponse> CallForPrefix(CommandContext& context,
                                      void (*add)(pb::RequestOp*, const std::string&)) {
  pb::TxnRequest request;
  for (const SchemaTarget& target : TargetsOf(context.words()[0]))
    add(request.add_success(), target.Key());
  return context.calls().Any<pb::TxnResponse>(method::kTxn, request);
}

ExitCode FailWithoutSchema(const CommandContext& context) {
  return context.Fail(ExitCode::kError,
                      Quote(context.words()[0]) + " has no schema; try: keelctl schema list");
}

}  // namespace

ExitCode RunSchemaSet(CommandContext& context) {
  if (context.words().size() != 2) {
    return context.Fail(ExitCode::kBadArguments,
                        "schema set needs two arguments: the prefix and the file");
  }
  const bool is_tree = context.flags().Switch("tree");
  if (is_tree && context.flags().Switch("yaml")) {
    return context.Fail(
        ExitCode::kBadArguments,
        "choose one of --tree and --yaml: --yaml is for keys that each hold a document");
  }
  const SchemaTarget target = TargetsOf(context.words()[0])[is_tree                          ? 2
                                                            : context.flags().Switch("yaml") ? 1
                                                                                             : 0];
  if (const auto valid = SchemaTarget::FromKey(target.Key()); !valid.ok()) {
    return context.Fail(ExitCode::kBadArguments, valid.status().message());
  }
  const Result<std::string> json = ReadSchemaFile(context, context.words()[1]);
  if (!json.ok()) return FailToReadFile(context, json.status());
  schema::Budget budget;
  const Result<schema::Schema> compiled = schema::Schema::Compile(*json, &budget);
  if (!compiled.ok()) {
    return context.Fail(ExitCode::kInvalidInput,
                        compiled.status().WithContext(schema::kInvalidSchema).message());
  }
  WarnOfUselessParts(context, *compiled);
  const schema::PrefixSchema schema{.target = target, .schema = *compiled};
  const bool is_dry = context.flags().Switch("dry-run");
  const Status enforced = is_dry ? Status() : CheckMembersEnforce(context.calls(), target.Key());
  if (!enforced.ok()) return context.Fail(enforced);
  Result<Violations> found = FindViolations(context, schema);
  if (!found.ok()) return context.Fail(found.status());
  if (is_dry || (found->count != 0 && !context.flags().Switch("force"))) {
    return ReportSchema(context, target, *found, 0);
  }
  const Result<int64_t> revision = StoreSchema(context.calls(), target, *json);
  if (!revision.ok()) return context.Fail(revision.status());
  // Other clients may have written between the first check and the schema.
  found = FindViolations(context, schema);
  if (!found.ok()) {
    return context.Fail(
        found.status().WithContext("the schema is set, but checking the keys failed"));
  }
  return ReportSchema(context, target, *found, *revision);
}

ExitCode RunSchemaShow(CommandContext& context) {
  if (context.words().size() != 1)
    return context.Fail(ExitCode::kBadArguments, "schema show needs one argument: the prefix");
  const auto answer = CallForPrefix(context, [](pb::RequestOp* op, const std::string& key) {
    op->mutable_request_range()->set_key(key);
  });
  if (!answer.ok()) return context.Fail(answer.status());
  std::string text;
  for (const pb::ResponseOp& response : answer->responses()) {
    for (const mvccpb::KeyValue& kv : response.response_range().kvs()) {
      text += kv.value() + (kv.value().ends_with('\n') ? "" : "\n");
    }
  }
  return text.empty() ? FailWithoutSchema(context) : context.Print(text);
}

ExitCode RunSchemaRemove(CommandContext& context) {
  if (context.words().size() != 1)
    return context.Fail(ExitCode::kBadArguments, "schema remove needs one argument: the prefix");
  const auto answer = CallForPrefix(context, [](pb::RequestOp* op, const std::string& key) {
    op->mutable_request_delete_range()->set_key(key);
  });
  if (!answer.ok()) return context.Fail(answer.status());
  int64_t deleted = 0;
  for (const pb::ResponseOp& response : answer->responses())
    deleted += response.response_delete_range().deleted();
  if (deleted == 0) return FailWithoutSchema(context);
  const int64_t revision = answer->header().revision();
  return context.Print(
      Show(context.style(),
           {[&] { return "removed the schema at revision " + std::to_string(revision) + "\n"; },
            [&] { return JsonObject().Number("revision", revision).End() + "\n"; }}));
}

ExitCode RunSchemaList(CommandContext& context) {
  Table table{.heading = {"PREFIX", "CHECKS", "REVISION", "TITLE"}};
  JsonArray json;
  const auto take = [&](const mvccpb::KeyValue& kv) {
    const Result<SchemaTarget> target = SchemaTarget::FromKey(kv.key());
    if (!target.ok()) return true;
    const schema::Value schema = schema::ParseJson(kv.value()).value_or(schema::Value());
    const std::string title = schema.Find("title") == nullptr ? "" : schema.Find("title")->text;
    table.rows.push_back({Printable(target->prefix), std::string(target->ScopeName()),
                          std::to_string(kv.mod_revision()),
                          title.empty() ? "" : Printable(title)});
    json.Add(JsonObject()
                 .Text("prefix", target->prefix)
                 .Text("checks", target->ScopeName())
                 .Number("revision", kv.mod_revision())
                 .Text("title", title)
                 .End());
    return true;
  };
  const auto walked = WalkPrefix(
      context.calls(), {.prefix = std::string(kSchemaPrefix)}, [](uint64_t /*total*/) {}, take);
  if (!walked.ok()) return context.Fail(walked.status());
  return context.Print(Show(
      context.style(), {[&] { return table.rows.empty() ? "no schemas\n" : table.DrawPlain(); },
                        [&] { return json.End() + "\n"; }}));
}

}  // namespace keel::ctl
