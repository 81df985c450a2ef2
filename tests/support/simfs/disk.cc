#include "tests/support/simfs/disk.h"

#include <algorithm>
#include <unordered_map>
#include <utility>

#include "base/check.h"

namespace keel::simfs {

namespace {

// Copies the bytes first if an image shares them.
std::string* MutableBytes(std::shared_ptr<std::string>* bytes) {
  if (bytes->use_count() > 1) *bytes = std::make_shared<std::string>(**bytes);
  return bytes->get();
}

void Overwrite(std::string* bytes, uint64_t offset, std::string_view piece) {
  if (bytes->size() < offset + piece.size()) bytes->resize(offset + piece.size());
  std::copy(piece.begin(), piece.end(), bytes->begin() + static_cast<ptrdiff_t>(offset));
}

// Calls `callback` for each part of a write that lies in one sector.
template <class Callback>
void ForEachSector(const FileChange& change, const Callback& callback) {
  size_t done = 0;
  while (done < change.bytes.size()) {
    const uint64_t at = change.offset + done;
    const uint64_t room = kSectorBytes - at % kSectorBytes;
    const size_t size = std::min<size_t>(change.bytes.size() - done, room);
    callback(at / kSectorBytes, done, size);
    done += size;
  }
}

// Applies the unsynced changes of one file as far as they survived the crash.
class Replay {
 public:
  Replay(const Node& file, const Survival& survival) : file_(file), survival_(survival) {
    std::vector<uint64_t> sizes;
    for (const FileChange& change : file.file_changes) {
      if (change.resizes) sizes.push_back(change.number);
      ForEachSector(change, [this](uint64_t sector, size_t, size_t) { ++writes_[sector].count; });
    }
    sizes_kept_ = survival.SizesKept({file.id, sizes.data(), sizes.size()});
  }

  std::shared_ptr<const std::string> Run() {
    bytes_ = *file_.durable_bytes;
    size_bytes_ = bytes_.size();
    for (const FileChange& change : file_.file_changes) Apply(change);
    bytes_.resize(size_bytes_);
    return std::make_shared<const std::string>(std::move(bytes_));
  }

 private:
  struct Writes {
    size_t count = 0;
    size_t seen = 0;
  };

  void Apply(const FileChange& change) {
    if (change.resizes && sizes_seen_++ < sizes_kept_) {
      // Bytes that a truncation removed must read as zero if the file grows again.
      if (change.size_bytes < bytes_.size()) bytes_.resize(change.size_bytes);
      size_bytes_ = change.size_bytes;
    }
    ForEachSector(change, [&](uint64_t sector, size_t at, size_t size) {
      Writes& writes = writes_[sector];
      const Survival::Fate fate = survival_.FateOf({.file = file_.id,
                                                    .sector = sector,
                                                    .change = change.number,
                                                    .rank = writes.seen++,
                                                    .count = writes.count,
                                                    .size_bytes = size,
                                                    .write_offset_bytes = at,
                                                    .write_size_bytes = change.bytes.size()});
      if (fate.kept_bytes == 0 || Holds(change, at, size)) return;
      const std::string zeros(fate.zeroed ? fate.kept_bytes : 0, '\0');
      const auto piece = std::string_view(change.bytes).substr(at, fate.kept_bytes);
      Overwrite(&bytes_, change.offset + at, fate.zeroed ? zeros : piece);
    });
  }

  // Returns true if the write does not change the durable bytes. Such a write needs no new block,
  // so the bytes cannot read as zero after a crash.
  [[nodiscard]] bool Holds(const FileChange& change, size_t at, size_t size) const {
    const std::string& durable = *file_.durable_bytes;
    const uint64_t offset = change.offset + at;
    const auto piece = std::string_view(change.bytes).substr(at, size);
    return offset + size <= durable.size() && durable.compare(offset, size, piece) == 0 &&
           offset + size <= bytes_.size() && bytes_.compare(offset, size, piece) == 0;
  }

  const Node& file_;
  const Survival& survival_;
  std::unordered_map<uint64_t, Writes> writes_;
  size_t sizes_kept_ = 0;
  size_t sizes_seen_ = 0;
  std::string bytes_;
  uint64_t size_bytes_ = 0;
};

Names NamesAfter(const Node& directory, const Survival& survival) {
  Names names = directory.durable_names;
  for (const NameChange& change : directory.name_changes) {
    if (!survival.KeepsName(change.number)) continue;
    if (change.now == nullptr) {
      names.erase(change.name);
    } else {
      names[change.name] = change.now;
    }
  }
  return names;
}

// Builds an image from the names and bytes of a disk.
class ImageBuilder {
 public:
  // A null `survival` keeps all changes.
  explicit ImageBuilder(const Survival* survival) : survival_(survival) {}

  Image Build(const Node& root) {
    Collect(root, "");
    return std::move(image_);
  }

 private:
  void Collect(const Node& directory, const std::string& path) {
    const Names names = survival_ == nullptr ? directory.names : NamesAfter(directory, *survival_);
    for (const auto& [name, node] : names) {
      const std::string child = path + "/" + name;
      if (node->is_directory) {
        image_.directories.insert(child);
        Collect(*node, child);
      } else if (const auto [first, is_new] = first_names_.emplace(node->id, child); !is_new) {
        image_.links[child] = first->second;
        image_.files[child] = image_.files[first->second];
      } else if (survival_ == nullptr) {
        image_.files[child] = node->bytes;
      } else {
        image_.files[child] =
            node->file_changes.empty() ? node->durable_bytes : Replay(*node, *survival_).Run();
      }
    }
  }

  const Survival* const survival_;
  std::map<uint64_t, std::string> first_names_;  // by the id of the node
  Image image_;
};

bool IsGone(const std::weak_ptr<Node>& file) { return file.expired(); }

// Collects every node that has a name now or on the durable disk.
void ForEachNode(const Node& directory, std::map<uint64_t, NodeRef>* found) {
  const auto visit = [found](const NodeRef& node) {
    if (node == nullptr || !found->emplace(node->id, node).second) return;
    if (node->is_directory) ForEachNode(*node, found);
  };
  for (const auto& [name, node] : directory.names) visit(node);
  for (const auto& [name, node] : directory.durable_names) visit(node);
  for (const NameChange& change : directory.name_changes) visit(change.now);
}

}  // namespace

std::vector<std::string> PathParts(std::string_view path) {
  std::vector<std::string> parts;
  while (!path.empty()) {
    const size_t end = std::min(path.find('/'), path.size());
    if (end != 0) parts.emplace_back(path.substr(0, end));
    path.remove_prefix(std::min(end + 1, path.size()));
  }
  return parts;
}

Disk::Disk() : root_(NewNode(true)) {}

Disk::Disk(const Image& image) : Disk() {
  for (const std::string& directory : image.directories) {
    const Result<Place> place = PlaceOf(directory);
    KEEL_CHECK(place.ok()) << place.status();
    Create(*place, true);
  }
  for (const auto& [path, bytes] : image.files) {
    const Result<Place> place = PlaceOf(path);
    KEEL_CHECK(place.ok()) << place.status();
    const NodeRef file = Create(*place, false);
    file->bytes = std::const_pointer_cast<std::string>(bytes);  // copied before the first write
    file->durable_bytes = file->bytes;
  }
  for (const auto& [path, first] : image.links) {
    // A test may have removed one of the names from the image, or replaced its bytes.
    const std::string* const bytes = image.Find(path);
    if (bytes != nullptr && bytes == image.Find(first)) Link(*PlaceOf(path), *Find(first));
  }
  std::map<uint64_t, NodeRef> nodes;
  ForEachNode(*root_, &nodes);
  // A sync frees the files that links have replaced.
  std::erase_if(nodes, [](const auto& entry) { return !entry.second->is_directory; });
  for (const auto& [id, node] : nodes) SyncDirectory(node.get());
  SyncDirectory(root_.get());
}

NodeRef Disk::NewNode(bool is_directory) {
  auto node = std::make_shared<Node>();
  node->id = ++newest_node_;
  node->is_directory = is_directory;
  if (is_directory) return node;
  if (files_.size() == files_.capacity()) std::erase_if(files_, IsGone);
  files_.push_back(node);
  return node;
}

Result<NodeRef> Disk::Find(std::string_view path) const {
  NodeRef node = root_;
  for (const std::string& part : PathParts(path)) {
    const auto found = node->names.find(part);
    if (found == node->names.end()) return NotFound(std::string(path) + ": no such file");
    node = found->second;
  }
  return node;
}

Result<Disk::Place> Disk::PlaceOf(std::string_view path) const {
  std::vector<std::string> parts = PathParts(path);
  if (parts.empty()) return InvalidArgument("the root has no name");
  const std::string name = std::move(parts.back());
  parts.pop_back();
  NodeRef node = root_;
  for (const std::string& part : parts) {
    const auto found = node->names.find(part);
    if (found == node->names.end() || !found->second->is_directory) {
      return NotFound(std::string(path) + ": no such directory");
    }
    node = found->second;
  }
  return Place{std::move(node), name};
}

void Disk::SetName(Node* directory, NameChange change) {
  if (const auto old = directory->names.find(change.name); old != directory->names.end()) {
    --old->second->name_count;
  }
  if (change.now == nullptr) {
    directory->names.erase(change.name);
  } else {
    directory->names[change.name] = change.now;
    ++change.now->name_count;
  }
  directory->name_changes.push_back(std::move(change));
}

NodeRef Disk::Create(const Place& place, bool is_directory) {
  NodeRef node = NewNode(is_directory);
  Link(place, node);
  return node;
}

void Disk::Link(const Place& place, const NodeRef& file) {
  SetName(place.directory.get(), {++newest_change_, place.name, file});
}

void Disk::Remove(const Place& place) {
  SetName(place.directory.get(), {++newest_change_, place.name, nullptr});
}

void Disk::Rename(const Move& move) {
  const NodeRef node = move.from.directory->names.at(move.from.name);
  // Both changes have the same number, so that a crash keeps the whole rename or nothing of it.
  const uint64_t number = ++newest_change_;
  const bool crosses = move.from.directory != move.to.directory;
  SetName(move.from.directory.get(), {number, move.from.name, nullptr, crosses});
  SetName(move.to.directory.get(), {number, move.to.name, node, crosses});
}

void Disk::Write(Node* file, uint64_t offset, std::string_view bytes) {
  FileChange change = {.number = ++newest_change_, .offset = offset, .bytes = std::string(bytes)};
  if (offset + bytes.size() > file->bytes->size()) {
    change.resizes = true;
    change.size_bytes = offset + bytes.size();
  }
  Overwrite(MutableBytes(&file->bytes), offset, bytes);
  file->file_changes.push_back(std::move(change));
}

void Disk::Resize(Node* file, uint64_t size_bytes) {
  MutableBytes(&file->bytes)->resize(size_bytes);
  file->file_changes.push_back(
      {.number = ++newest_change_, .resizes = true, .size_bytes = size_bytes});
}

void Disk::SyncFile(Node* file) {
  if (file->file_changes.empty()) return;
  std::string* durable = MutableBytes(&file->durable_bytes);
  for (const FileChange& change : file->file_changes) {
    if (change.resizes) durable->resize(change.size_bytes);
    Overwrite(durable, change.offset, change.bytes);
  }
  file->file_changes.clear();
}

void Disk::DropFileChanges(Node* file) { file->file_changes.clear(); }

void Disk::SyncDirectory(Node* directory) {
  uint64_t crossing = 0;
  for (const NameChange& change : directory->name_changes) {
    if (change.crosses) crossing = change.number;
  }
  MakeNamesDurable(directory, newest_change_);
  if (crossing == 0) return;
  // The journal stores a rename between directories as one entry, so this sync also makes its other
  // half and all earlier changes durable.
  std::map<uint64_t, NodeRef> nodes;
  ForEachNode(*root_, &nodes);
  for (const auto& [id, node] : nodes) MakeNamesDurable(node.get(), crossing);
  MakeNamesDurable(root_.get(), crossing);
}

void Disk::SyncNames() {
  std::map<uint64_t, NodeRef> nodes;
  ForEachNode(*root_, &nodes);
  for (const auto& [id, node] : nodes) MakeNamesDurable(node.get(), newest_change_);
  MakeNamesDurable(root_.get(), newest_change_);
}

void Disk::MakeNamesDurable(Node* directory, uint64_t up_to) {
  std::vector<NameChange> later;
  for (NameChange& change : directory->name_changes) {
    if (change.number > up_to) {
      later.push_back(std::move(change));
    } else if (change.now == nullptr) {
      directory->durable_names.erase(change.name);
    } else {
      directory->durable_names[change.name] = change.now;
    }
  }
  directory->name_changes = std::move(later);
}

void Disk::FlipBit(Node* file, uint64_t bit) {
  const auto flip = [bit](std::string* bytes) {
    if (bit / 8 < bytes->size()) (*bytes)[bit / 8] ^= static_cast<char>(1 << (bit % 8));
  };
  const bool is_shared = file->bytes == file->durable_bytes;
  flip(MutableBytes(&file->bytes));
  if (is_shared) {
    file->durable_bytes = file->bytes;
  } else {
    flip(MutableBytes(&file->durable_bytes));
  }
}

Image Disk::ImageAfter(const Loss& loss) const {
  const Survival survival(loss, {.newest = newest_change_});
  return ImageBuilder(&survival).Build(*root_);
}

Image Disk::ImageNow() const { return ImageBuilder(nullptr).Build(*root_); }

std::vector<uint64_t> Disk::Unsynced() const {
  std::map<uint64_t, NodeRef> nodes;
  ForEachNode(*root_, &nodes);
  nodes.emplace(root_->id, root_);
  std::vector<uint64_t> numbers;
  for (const auto& [id, node] : nodes) {
    for (const FileChange& change : node->file_changes) numbers.push_back(change.number);
    for (const NameChange& change : node->name_changes) numbers.push_back(change.number);
  }
  std::sort(numbers.begin(), numbers.end());
  numbers.erase(std::unique(numbers.begin(), numbers.end()), numbers.end());
  return numbers;
}

uint64_t Disk::UsedBytes() const {
  std::map<uint64_t, NodeRef> nodes;
  ForEachNode(*root_, &nodes);
  uint64_t used_bytes = 0;
  for (const auto& [id, node] : nodes) used_bytes += node->bytes->size();
  return used_bytes;
}

Disk::Occupied Disk::CountOccupied() {
  std::erase_if(files_, IsGone);
  Occupied occupied;
  for (const std::weak_ptr<Node>& weak : files_) {
    const NodeRef file = weak.lock();
    const bool is_removed = file->name_count == 0 && file->open_token.use_count() == 1;
    (is_removed ? occupied.removed_bytes : occupied.bytes) += file->bytes->size();
  }
  return occupied;
}

}  // namespace keel::simfs
