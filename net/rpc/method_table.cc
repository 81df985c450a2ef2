#include "net/rpc/method_table.h"

#include <algorithm>
#include <set>
#include <utility>

#include "base/bytes.h"
#include "base/check.h"

namespace keel::net {

namespace {

constexpr size_t kShownNameBytesMax = 200;

struct PathParts {
  std::string_view service;
  std::string_view method;
};

// Returns empty parts if `path` does not have the form "/service/method".
PathParts Split(std::string_view path) {
  const size_t slash = path.rfind('/');
  if (!path.starts_with('/') || slash == 0) return {};
  const PathParts parts{path.substr(1, slash - 1), path.substr(slash + 1)};
  return parts.service.empty() || parts.method.empty() ? PathParts{} : parts;
}

}  // namespace

void MethodTable::AddUnary(std::string path, UnaryMethod method) {
  Add(std::move(path), std::move(method));
}

void MethodTable::AddStreaming(std::string path, StreamingMethod method) {
  Add(std::move(path), std::move(method));
}

void MethodTable::AddMergeable(std::string path, UnaryMethod method) {
  if (mergeable_.empty()) {
    AddStreaming(std::string(kBatchPath), [](ServerCall call, const CallContext&) {
      call.Finish(Unimplemented("merged calls need gRPC; send single calls"));
      return std::unique_ptr<CallHandler>();
    });
  }
  AddUnary(path, std::move(method));
  mergeable_.emplace_back(path, Find(path));
}

void MethodTable::Add(std::string path, Method method) {
  KEEL_CHECK(!Split(path).method.empty())
      << "invalid method path, want /package.Service/Method: " << path;
  const bool added = methods_.emplace(path, std::move(method)).second;
  KEEL_CHECK(added) << "a method has two handlers: " << path;
}

const MethodTable::Method* MethodTable::Find(std::string_view path) const {
  const auto found = methods_.find(path);
  return found == methods_.end() ? nullptr : &found->second;
}

const MethodTable::Method* MethodTable::FindMergeable(std::string_view path) const {
  for (const auto& [known, method] : mergeable_) {
    if (known == path) return method;
  }
  return nullptr;
}

std::vector<std::string_view> MethodTable::Paths() const {
  std::vector<std::string_view> paths;
  for (const auto& [path, unused] : methods_) paths.push_back(path);
  std::sort(paths.begin(), paths.end());
  return paths;
}

Status MethodTable::UnimplementedStatus(std::string_view path) const {
  const auto [service, method] = Split(path);
  if (method.empty()) {
    return Unimplemented("malformed method name: " + ToPrintable(path, kShownNameBytesMax));
  }
  for (const auto& [known, unused] : methods_) {
    if (Split(known).service != service) continue;
    return Unimplemented("unknown method " + ToPrintable(method, kShownNameBytesMax) +
                         " for service " + std::string(service));
  }
  return Unimplemented("unknown service " + ToPrintable(service, kShownNameBytesMax));
}

std::vector<std::string> MethodTable::Services() const {
  std::set<std::string> names;
  for (const auto& [path, unused] : methods_) names.emplace(Split(path).service);
  return {names.begin(), names.end()};
}

}  // namespace keel::net
