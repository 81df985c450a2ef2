#include "jepsen/sandbox/disks.h"

#include <sys/mman.h>
#include <unistd.h>

#include <cerrno>
#include <filesystem>

namespace keel::jepsen {

Result<std::unique_ptr<Disks>> Disks::Make(size_t nodes) {
  std::unique_ptr<Disks> disks(new Disks());
  // getpid returns another number if /proc belongs to another namespace.
  std::error_code error;
  disks->descriptors_path_ =
      "/proc/" + std::filesystem::read_symlink("/proc/self", error).string() + "/fd/";
  KEEL_RETURN_IF_ERROR(disks->AddMemoryFile(EmbeddedSlowSyncLibrary()).status());
  for (size_t node = 0; node < nodes; node++) {
    KEEL_ASSIGN_OR_RETURN(const int file,
                          disks->AddMemoryFile(std::string(sizeof(SlowSyncControl), '\0')));
    void* const page =
        ::mmap(nullptr, sizeof(SlowSyncControl), PROT_READ | PROT_WRITE, MAP_SHARED, file, 0);
    if (page == MAP_FAILED) return ErrnoStatus(errno, "mmap");
    disks->controls_.push_back(static_cast<SlowSyncControl*>(page));
  }
  return disks;
}

Disks::~Disks() {
  for (SlowSyncControl* control : controls_) ::munmap(control, sizeof(SlowSyncControl));
  for (const int file : files_) ::close(file);
}

Result<int> Disks::AddMemoryFile(std::string_view content) {
  const int file = ::memfd_create("keel-sandbox", MFD_CLOEXEC);
  if (file < 0) return ErrnoStatus(errno, "memfd_create");
  files_.push_back(file);
  if (::write(file, content.data(), content.size()) != std::ssize(content)) {
    return Internal("cannot write a file in memory: free some memory");
  }
  return file;
}

std::vector<std::string> Disks::EnvironmentOf(size_t node) const {
  return {"LD_PRELOAD=" + descriptors_path_ + std::to_string(files_.front()),
          kSlowSyncVariable + ("=" + descriptors_path_) + std::to_string(files_[node + 1])};
}

}  // namespace keel::jepsen
