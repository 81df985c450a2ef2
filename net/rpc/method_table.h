// Maps the paths of methods to their handlers. All connections share one table.
//
// The server's main function fills the table at start and owns it; the table outlives every
// session. It does not change once a session uses it, so any thread may read it. The handlers must
// protect their own data.
#pragma once

#include <string>
#include <string_view>
#include <unordered_map>
#include <utility>
#include <variant>
#include <vector>

#include "base/status.h"
#include "net/rpc/rpc.h"

namespace keel::net {

// The stream that carries merged calls (api/keel/batch.proto).
inline constexpr std::string_view kBatchPath = "/keel.api.Batch/Calls";

class MethodTable {
 public:
  using Method = std::variant<UnaryMethod, StreamingMethod>;

  MethodTable() = default;
  MethodTable(const MethodTable&) = delete;
  MethodTable& operator=(const MethodTable&) = delete;

  // `path` has the form "/package.Service/Method" and must not be in the table yet.
  void AddUnary(std::string path, UnaryMethod method);
  void AddStreaming(std::string path, StreamingMethod method);

  // Adds a unary method whose calls may also be merged. It must have one response and no trailers.
  // The first such method adds kBatchPath, which only a GrpcServerSession can serve.
  void AddMergeable(std::string path, UnaryMethod method);

  [[nodiscard]] const Method* Find(std::string_view path) const;
  [[nodiscard]] const Method* FindMergeable(std::string_view path) const;

  // Returns the paths of all methods, sorted.
  [[nodiscard]] std::vector<std::string_view> Paths() const;

  // Returns UNIMPLEMENTED with grpc-go's texts, which distinguish an unknown method from an unknown
  // service.
  [[nodiscard]] Status UnimplementedStatus(std::string_view path) const;

  // Returns the sorted names of all services, for example "etcdserverpb.KV".
  [[nodiscard]] std::vector<std::string> Services() const;

 private:
  struct Hash {
    using is_transparent = void;
    size_t operator()(std::string_view text) const { return std::hash<std::string_view>()(text); }
  };

  void Add(std::string path, Method method);

  std::unordered_map<std::string, Method, Hash, std::equal_to<>> methods_;
  std::vector<std::pair<std::string, const Method*>> mergeable_;
};

}  // namespace keel::net
