#include "net/tls/peer_certificate.h"

#include <arpa/inet.h>

#include <array>
#include <ctime>

#include "net/tls/openssl_ptr.h"

namespace keel::net::tls {

namespace {

using HostNames = std::unique_ptr<GENERAL_NAMES, OpenSslFree<GENERAL_NAMES_free>>;

std::string Text(const ASN1_STRING* string) {
  unsigned char* text = nullptr;
  const int bytes = ASN1_STRING_to_UTF8(&text, string);
  if (bytes < 0) return {};
  std::string copy(reinterpret_cast<const char*>(text), static_cast<size_t>(bytes));
  OPENSSL_free(text);
  return copy;
}

std::string CommonName(X509* certificate) {
  const X509_NAME* subject = X509_get_subject_name(certificate);
  const int place = X509_NAME_get_index_by_NID(subject, NID_commonName, -1);
  if (place < 0) return {};
  return Text(X509_NAME_ENTRY_get_data(X509_NAME_get_entry(subject, place)));
}

std::string AddressText(const ASN1_OCTET_STRING* address) {
  std::array<char, INET6_ADDRSTRLEN> text;
  const int family = ASN1_STRING_length(address) == 4 ? AF_INET : AF_INET6;
  if (family == AF_INET6 && ASN1_STRING_length(address) != 16) return {};
  const char* printed =
      ::inet_ntop(family, ASN1_STRING_get0_data(address), text.data(), text.size());
  return printed == nullptr ? "" : printed;
}

}  // namespace

PeerCertificate::PeerCertificate(x509_st* certificate)
    : certificate_(certificate), common_name_(CommonName(certificate)) {
  X509_up_ref(certificate);
}

PeerCertificate::~PeerCertificate() { X509_free(certificate_); }

bool PeerCertificate::HasSeveralCommonNames() const {
  const X509_NAME* subject = X509_get_subject_name(certificate_);
  const int first = X509_NAME_get_index_by_NID(subject, NID_commonName, -1);
  return first >= 0 && X509_NAME_get_index_by_NID(subject, NID_commonName, first) >= 0;
}

std::vector<std::string> PeerCertificate::Hosts() const {
  std::vector<std::string> hosts;
  const HostNames names(static_cast<GENERAL_NAMES*>(
      X509_get_ext_d2i(certificate_, NID_subject_alt_name, nullptr, nullptr)));
  for (int i = 0; names != nullptr && i < sk_GENERAL_NAME_num(names.get()); ++i) {
    const GENERAL_NAME* name = sk_GENERAL_NAME_value(names.get(), i);
    if (name->type == GEN_DNS) hosts.push_back(Text(name->d.dNSName));
    if (name->type == GEN_IPADD) hosts.push_back(AddressText(name->d.iPAddress));
  }
  return hosts;
}

bool PeerCertificate::IsFor(const std::string& host) const {
  if (host.empty()) return false;
  if (X509_check_ip_asc(certificate_, host.c_str(), 0) == 1) return true;
  // A common name is not a host name; browsers and Go's clients ignore it too.
  return X509_check_host(certificate_, host.data(), host.size(),
                         X509_CHECK_FLAG_NO_PARTIAL_WILDCARDS | X509_CHECK_FLAG_NEVER_CHECK_SUBJECT,
                         nullptr) == 1;
}

std::string PeerCertificate::KeyHash() const {
  std::string hash(SHA256_DIGEST_LENGTH, '\0');
  const int made = ASN1_item_digest(ASN1_ITEM_rptr(X509_PUBKEY), EVP_sha256(),
                                    X509_get_X509_PUBKEY(certificate_),
                                    reinterpret_cast<unsigned char*>(hash.data()), nullptr);
  return made == 1 ? hash : "";
}

int64_t PeerCertificate::expires_s() const {
  tm time{};
  ASN1_TIME_to_tm(X509_get0_notAfter(certificate_), &time);
  return ::timegm(&time);
}

}  // namespace keel::net::tls
