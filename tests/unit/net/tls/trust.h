// A CA and the certificates of a server and a client, in a temporary directory.
#pragma once

#include <gtest/gtest.h>
#include <unistd.h>

#include <filesystem>
#include <fstream>
#include <string>

#include "net/tls/issue.h"
#include "net/tls/options.h"

namespace keel::net::tls {

inline KeyPair MustIssue(const IssueOptions& options, const KeyPair* ca = nullptr) {
  Result<KeyPair> issued = IssueCertificate(options, ca);
  EXPECT_TRUE(issued.ok()) << issued.status();
  return issued.ok() ? *issued : KeyPair();
}

class Trust {
 public:
  explicit Trust(const std::string& name = "ca")
      : directory_(testing::TempDir() + "keel_tls_" + std::to_string(::getpid()) + "_" + name +
                   "_" + std::to_string(++made_)),
        ca(MustIssue({.common_name = name, .is_ca = true})) {
    std::filesystem::create_directories(directory_);
    Write("ca.pem", ca.certificate);
    Save("server", MustIssue({.common_name = "server", .hosts = {"127.0.0.1", "localhost"}}, &ca));
    Save("client", MustIssue({.common_name = "client"}, &ca));
  }
  ~Trust() { std::filesystem::remove_all(directory_); }
  Trust(const Trust&) = delete;
  Trust& operator=(const Trust&) = delete;

  [[nodiscard]] std::string Path(const std::string& name) const { return directory_ + "/" + name; }
  void Write(const std::string& name, const std::string& contents) const {
    // Some file systems wait for the disk when a file is overwritten.
    std::filesystem::remove(Path(name));
    std::ofstream(Path(name)) << contents;
  }
  void Save(const std::string& name, const KeyPair& pair) const {
    Write(name + ".pem", pair.certificate);
    Write(name + ".key", pair.key);
  }

  // The server requires certificates of its clients, and the client has one.
  [[nodiscard]] Options ServerOptions() const {
    return {.certificate_file = Path("server.pem"),
            .key_file = Path("server.key"),
            .trusted_ca_file = Path("ca.pem"),
            .requires_certificate = true,
            .protocols = {"h2", "http/1.1"}};
  }
  [[nodiscard]] Options ClientOptions() const {
    return {.certificate_file = Path("client.pem"),
            .key_file = Path("client.key"),
            .trusted_ca_file = Path("ca.pem"),
            .protocols = {"h2"}};
  }

 private:
  static inline int made_ = 0;
  const std::string directory_;

 public:
  const KeyPair ca;
};

}  // namespace keel::net::tls
