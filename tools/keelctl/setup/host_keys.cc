#include "tools/keelctl/setup/host_keys.h"

#include <unistd.h>

#include <cerrno>

#include "base/fs/read_file.h"
#include "tools/keelctl/setup/ca.h"
#include "tools/keelctl/text/file.h"

namespace keel::ctl {

Status HostKeys::WriteOne(const std::string& name, const std::string& text) const {
  if (!text.empty()) return WriteFile(PathOf(name), text, mode);
  return unlink(PathOf(name).c_str()) == 0 || errno == ENOENT ? Status()
                                                              : ErrnoStatus(errno, PathOf(name));
}

Status HostKeys::Write(const Contents& contents) const {
  KEEL_RETURN_IF_ERROR(WriteOne("ca.pem", contents.ca.certificate()));
  KEEL_RETURN_IF_ERROR(WriteOne("ca.key", contents.ca.key()));
  KEEL_RETURN_IF_ERROR(WriteOne("member.key", contents.member.key));
  KEEL_RETURN_IF_ERROR(WriteOne("vouchers.pem", contents.member.certificate));
  KEEL_RETURN_IF_ERROR(WriteOne("first-members", contents.first_members));
  return WriteOne("replica.pem", contents.replica_certificate);
}

Status HostKeys::CopyFrom(const HostKeys& other) const {
  for (const std::string name :
       {"member.key", "ca.pem", "ca.key", "vouchers.pem", "first-members", "replica.pem"}) {
    const Result<std::string> text = ReadFile(other.PathOf(name));
    if (text.status().code() != Code::kNotFound) KEEL_RETURN_IF_ERROR(text.status());
    KEEL_RETURN_IF_ERROR(WriteOne(name, text.value_or("")));
  }
  return {};
}

// The certificate and its key share a file, so that they are replaced together.
Status HostKeys::WriteOperatorFiles() const {
  KEEL_ASSIGN_OR_RETURN(const api::Ca ca, ReadCa());
  KEEL_ASSIGN_OR_RETURN(net::tls::KeyPair root, ReadMemberKey());
  if (IsReplica()) {
    KEEL_ASSIGN_OR_RETURN(root.certificate, ReadFile(PathOf("replica.pem")));
  } else {
    KEEL_ASSIGN_OR_RETURN(root, MakeOperatorCertificate(ca, root.key));
  }
  KEEL_RETURN_IF_ERROR(WriteFile(directory + "/root.pem", root.certificate + root.key));
  return WriteFile(directory + "/ca.pem", ca.certificate(), 0644);
}

bool HostKeys::IsReplica() const { return ReadFile(PathOf("replica.pem")).ok(); }

Result<api::Ca> HostKeys::ReadCa() const {
  api::Ca ca;
  KEEL_ASSIGN_OR_RETURN(*ca.mutable_certificate(), ReadFile(PathOf("ca.pem")));
  if (IsReplica()) return ca;
  KEEL_ASSIGN_OR_RETURN(*ca.mutable_key(), ReadFile(PathOf("ca.key")));
  return ca;
}

Result<net::tls::KeyPair> HostKeys::ReadMemberKey() const {
  net::tls::KeyPair member;
  KEEL_ASSIGN_OR_RETURN(member.certificate, ReadFile(PathOf("vouchers.pem")));
  KEEL_ASSIGN_OR_RETURN(member.key, ReadFile(PathOf("member.key")));
  return member;
}

keel::TlsOptions HostKeys::RootTls() const {
  return {.certificate_file = directory + "/root.pem",
          .key_file = directory + "/root.pem",
          .trusted_ca_file = directory + "/ca.pem",
          .server_name = "localhost"};
}

}  // namespace keel::ctl
