// The contents of a SimulatedFileSystem: a tree of nodes. Each node has its current contents, its
// durable contents, and the list of unsynced changes between them.
//
// The bytes of a file and its name become durable separately: SyncFile makes the changes of a file
// durable, and SyncDirectory the names in a directory. A crash image contains the durable data and
// the unsynced changes that a Survival keeps. The current contents, the durable contents and images
// share their bytes until a write copies them. Not thread-safe: the file system holds a lock during
// each call.
#pragma once

#include <cstdint>
#include <map>
#include <memory>
#include <string>
#include <string_view>
#include <vector>

#include "base/result.h"
#include "base/status.h"
#include "tests/support/simfs/image.h"
#include "tests/support/simfs/loss.h"

namespace keel::simfs {

struct Node;
using NodeRef = std::shared_ptr<Node>;
using Names = std::map<std::string, NodeRef>;

// An unsynced change of one file: new bytes, a new size, or both.
struct FileChange {
  uint64_t number = 0;
  uint64_t offset = 0;
  std::string bytes;
  bool resizes = false;
  uint64_t size_bytes = 0;
};

// An unsynced change of a name in a directory. A rename consists of two such changes.
struct NameChange {
  uint64_t number = 0;
  std::string name;
  NodeRef now;           // null: the name was removed
  bool crosses = false;  // true for both halves of a rename from one directory to another
};

struct Node {
  uint64_t id = 0;
  bool is_directory = false;
  int name_count = 0;                                           // its current names
  std::shared_ptr<char> open_token = std::make_shared<char>();  // each open file has a copy

  std::shared_ptr<std::string> bytes = std::make_shared<std::string>();
  std::shared_ptr<std::string> durable_bytes = bytes;
  std::vector<FileChange> file_changes;

  Names names;
  Names durable_names;
  std::vector<NameChange> name_changes;
};

class Disk {
 public:
  // Creates a disk that contains only the root directory.
  Disk();
  // Creates a disk with the contents of an image, all of them durable.
  explicit Disk(const Image& image);

  // Returns NOT_FOUND if there is no such file or directory.
  [[nodiscard]] Result<NodeRef> Find(std::string_view path) const;
  struct Place {
    NodeRef directory;
    std::string name;
  };
  // Returns the directory that contains `path` or could contain it.
  [[nodiscard]] Result<Place> PlaceOf(std::string_view path) const;

  // ---- changes, visible at once and durable after a sync ----
  NodeRef Create(const Place& place, bool is_directory);
  void Link(const Place& place, const NodeRef& file);
  void Remove(const Place& place);
  struct Move {
    Place from;
    Place to;
  };
  void Rename(const Move& move);
  void Write(Node* file, uint64_t offset, std::string_view bytes);
  void Resize(Node* file, uint64_t size_bytes);

  // ---- durability ----
  void SyncFile(Node* file);
  void SyncDirectory(Node* directory);
  // Makes the names in all directories durable, as a commit of the journal does.
  void SyncNames();
  // Called after a failed sync: programs still see the changes, but no later sync makes them
  // durable.
  void DropFileChanges(Node* file);
  // Simulates bit rot: flips one bit of the current and the durable contents.
  void FlipBit(Node* file, uint64_t bit);

  // ---- crashes ----
  [[nodiscard]] Image ImageAfter(const Loss& loss) const;
  // Returns the current contents, as if everything were synced.
  [[nodiscard]] Image ImageNow() const;
  // Returns the numbers of all unsynced changes in ascending order.
  [[nodiscard]] std::vector<uint64_t> Unsynced() const;
  [[nodiscard]] uint64_t newest_change() const { return newest_change_; }

  // Returns the total size of all files that have a name.
  [[nodiscard]] uint64_t UsedBytes() const;
  struct Occupied {
    uint64_t bytes = 0;          // of the files that have a name now, or are open
    uint64_t removed_bytes = 0;  // of the other files that a crash could bring back
  };
  [[nodiscard]] Occupied CountOccupied();

 private:
  NodeRef NewNode(bool is_directory);
  void SetName(Node* directory, NameChange change);
  static void MakeNamesDurable(Node* directory, uint64_t up_to);

  std::vector<std::weak_ptr<Node>> files_;
  NodeRef root_;
  uint64_t newest_change_ = 0;
  uint64_t newest_node_ = 0;
};

// Splits a path: "/a//b/" becomes {"a", "b"}.
[[nodiscard]] std::vector<std::string> PathParts(std::string_view path);

}  // namespace keel::simfs
