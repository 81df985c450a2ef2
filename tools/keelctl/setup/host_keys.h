// The keys and certificates on a host: the folder ca/, which is keeld's --ca-dir, and the
// operator's files beside it. docs/design/cluster_setup.md explains them. Any thread may use this.
#pragma once

#include <sys/types.h>

#include <string>

#include "api/keel/setup.pb.h"
#include "base/result.h"
#include "keel/options.h"
#include "net/tls/issue.h"

namespace keel::ctl {

struct HostKeys {
  std::string directory;
  mode_t mode = 0600;  // of the files for keeld

  struct Contents {
    api::Ca ca;
    net::tls::KeyPair member;  // its vouchers and its key
    std::string first_members = {};
    std::string replica_certificate = {};
  };
  Status Write(const Contents& contents) const;
  Status CopyFrom(const HostKeys& other) const;
  // An empty text deletes the file.
  Status WriteOne(const std::string& name, const std::string& text) const;
  // Every start does this, so that these files follow a replaced CA.
  Status WriteOperatorFiles() const;

  [[nodiscard]] std::string PathOf(const std::string& name) const {
    return directory + "/ca/" + name;
  }
  [[nodiscard]] bool IsReplica() const;
  // On a read replica, the CA has no key.
  [[nodiscard]] Result<api::Ca> ReadCa() const;
  [[nodiscard]] Result<net::tls::KeyPair> ReadMemberKey() const;
  // With these options, root reaches any member at any address.
  [[nodiscard]] keel::TlsOptions RootTls() const;
};

}  // namespace keel::ctl
