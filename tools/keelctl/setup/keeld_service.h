// Runs the keeld of this host in the background: through systemd, or as a plain process that
// outlives keelctl. The calls block the main thread.
#pragma once

#include <memory>
#include <string>

#include "base/result.h"

namespace keel::ctl {

class KeeldService {
 public:
  // Creates the user keel and the unit, unless a package has done so.
  [[nodiscard]] static Result<std::unique_ptr<KeeldService>> OfSystemd(const std::string& keeld);
  struct Process {
    std::string keeld;
    std::string directory;  // has keeld.flags, and gets keeld.log and keeld.pid
  };
  [[nodiscard]] static std::unique_ptr<KeeldService> OfProcess(Process process);
  virtual ~KeeldService() = default;

  // Does nothing if keeld runs already, and does not wait until it serves.
  virtual Status Start() = 0;
  virtual Status Stop() = 0;
  // Is true from Start() until keeld exits.
  [[nodiscard]] virtual bool IsRunning() = 0;
  // Is also true while keeld has failed, and the service will start it again.
  [[nodiscard]] virtual bool IsMeantToRun() { return IsRunning(); }
  // Returns the shell command that prints the end of the log.
  [[nodiscard]] virtual std::string LogCommand() const = 0;
};

// Runs a shell command. If it fails, the error contains its output.
Status RunQuietly(const std::string& command);

}  // namespace keel::ctl
