#include "tools/keelctl/config/config_files.h"

#include <algorithm>
#include <filesystem>

#include "base/document/yaml.h"
#include "base/fs/read_file.h"
#include "base/text.h"
#include "tools/keelctl/config/formats.h"
#include "tools/keelctl/text/go_text.h"

namespace keel::ctl {
namespace {

// An empty input is more often a failed pipe or download than a wish to delete its keys.
Status EmptyInputError(const std::string& path) {
  return InvalidArgument(path +
                         " has no keys, so --prune would delete those that it should set: "
                         "leave it out if you want that");
}

// Returns the format that the extension of a file stands for, or "" if there is none.
std::string FormatOfFile(const std::string& path) {
  if (path.ends_with(".yml")) return "yaml";
  for (const std::string format : {"yaml", "json", "toml", "properties"}) {
    if (path.ends_with("." + format)) return format;
  }
  return "";
}

// Only YAML can have several documents, or none.
Result<std::vector<document::Value>> ParseDocuments(const std::string& format,
                                                    std::string_view text) {
  if (text.starts_with("\xEF\xBB\xBF")) text.remove_prefix(3);
  if (format == "yaml") return document::ParseYaml(text, kFileLimits);
  Result<document::Value> document =
      InvalidArgument("unknown format: set --format to yaml, json, toml or properties");
  if (format == "json") document = document::ParseJson(text, kFileLimits);
  if (format == "toml") document = ParseToml(text);
  if (format == "properties") document = ParseProperties(text);
  std::vector<document::Value> documents;
  KEEL_ASSIGN_OR_RETURN(documents.emplace_back(), std::move(document));
  return documents;
}

}  // namespace

std::string AsDirectory(std::string prefix) {
  if (!prefix.empty() && !prefix.ends_with('/')) prefix += '/';
  return prefix;
}

Status ConfigFiles::AddPath(const std::string& path) {
  std::error_code ignored;
  if (std::filesystem::is_directory(path, ignored)) return AddDirectory(path, {});
  KEEL_ASSIGN_OR_RETURN(std::string text, ReadFile(path));
  return AddFile({.path = path, .text = std::move(text)});
}

Status ConfigFiles::AddFile(const File& file) {
  return AddDocuments(file, options_.format.empty() ? FormatOfFile(file.path) : options_.format,
                      {});
}

// Links are followed. The system ends a circle of links with an error.
Status ConfigFiles::AddDirectory(const std::string& path, const Names& names) {
  std::error_code error;
  std::vector<std::filesystem::path> entries;
  for (std::filesystem::directory_iterator at(path, error), end; !error && at != end;
       at.increment(error)) {
    const std::string name = at->path().filename();
    if (!name.starts_with('.') && !name.ends_with('~')) entries.push_back(at->path());
  }
  if (error) return ErrnoStatus(error.value(), path);
  if (options_.refuses_empty && names.empty() && entries.empty()) return EmptyInputError(path);
  std::sort(entries.begin(), entries.end());
  for (const std::filesystem::path& entry : entries) {
    const std::filesystem::file_status kind = std::filesystem::status(entry, error);
    if (error) return ErrnoStatus(error.value(), entry.string());
    Names inner = names;
    inner.push_back(entry.filename());
    if (is_directory(kind)) {
      KEEL_RETURN_IF_ERROR(AddDirectory(entry, inner));
      continue;
    }
    if (!is_regular_file(kind)) return InvalidArgument(entry.string() + " is not a regular file");
    File file{.path = entry};
    KEEL_ASSIGN_OR_RETURN(file.text, ReadFile(file.path));
    const std::string format = FormatOfFile(file.path);
    if (!format.empty()) inner.back() = entry.stem();
    KEEL_RETURN_IF_ERROR(format.empty()
                             ? AddValue(file.path, document::Value::String(file.text), &inner)
                             : AddDocuments(file, format, inner));
  }
  return {};
}

Status ConfigFiles::AddDocuments(const File& file, const std::string& format, Names names) {
  const auto documents = ParseDocuments(format, file.text);
  if (!documents.ok()) return documents.status().WithContext(file.path);
  // TOML and properties read an empty text as an empty map.
  const auto is_blank = [&](const document::Value& document) {
    return format == "yaml" || format == "json" ? document.as_string != nullptr
                                                : document.members.empty();
  };
  if (options_.refuses_empty && std::ranges::all_of(*documents, is_blank)) {
    return EmptyInputError(file.path);
  }
  for (const document::Value& document : *documents) {
    const bool is_map = document.kind == document::Value::Kind::kMap;
    const bool is_spread = is_map && names.size() < options_.depth;
    if (document.as_string != nullptr || (is_spread && document.members.empty())) continue;
    if (names.empty() && !is_map) {
      return InvalidArgument(file.path + ": want a map of names and values at the top");
    }
    KEEL_RETURN_IF_ERROR(AddValue(file.path, document, &names));
  }
  return {};
}

Status ConfigFiles::AddValue(const std::string& path, const document::Value& value, Names* names) {
  if (!value.members.empty() && names->size() < options_.depth) {
    for (const document::Member& member : value.members) {
      names->push_back(member.name);
      KEEL_RETURN_IF_ERROR(AddValue(path, member.value, names));
      names->pop_back();
    }
    return {};
  }
  const std::string key = Join(*names, "/");
  std::string text = value.as_string != nullptr ? value.as_string->text
                     : value.is_scalar()        ? value.text
                                                : document::ToJson(value);
  if (!value.is_scalar() && !IsUtf8(text)) {
    return InvalidArgument(path + ": " + Quote(key) +
                           " is stored as JSON, which cannot hold binary data");
  }
  if (const auto [first, is_new] = path_by_key_.emplace(key, path); !is_new) {
    return InvalidArgument(path + ": the key " + Quote(key) + " is already set by " +
                           first->second);
  }
  keys_.emplace(key, std::move(text));
  return {};
}

}  // namespace keel::ctl
