#include "server/process/backup_keys.h"

#include <algorithm>
#include <utility>
#include <vector>

#include "api/keel/setup.pb.h"
#include "server/log/log.h"

namespace keel::server {

namespace {

constexpr uint64_t kKeysPollUs = 100'000;
constexpr uint64_t kPollsPerKeyRequest = 10;

api::SealedCa ParseSealedCa(const std::string& bytes) {
  api::SealedCa sealed;
  (void)sealed.ParseFromString(bytes);
  return sealed;
}

std::vector<backup::KeyName> KeyNamesIn(const std::string& sealed_ca) {
  const api::SealedCa sealed = ParseSealedCa(sealed_ca);
  std::vector<backup::KeyName> names;
  for (const auto& name : sealed.backup_keys()) names.push_back({name.id(), name.check()});
  return names;
}

backup::Keys SelectKeys(const backup::Keys& all, const std::vector<backup::KeyName>& names) {
  backup::Keys selected;
  for (const backup::KeyName& name : names) selected.Add(all.Find(name));
  return selected;
}

restore::MemberKeys::Archive KindOfArchive(const kv::Settings& settings) {
  using enum restore::MemberKeys::Archive;
  if (settings.TextOr(kv::Setting::kArchive, "").empty()) return kOff;
  return settings.TextOr(kv::Setting::kArchiveEncrypted, "").empty() ? kPlain : kEncrypted;
}

}  // namespace

std::string RecoveryKeyPathOf(const Config& config) {
  if (!config.has_own_ca()) return "";
  return DirectoryOf(DirectoryOf(config.client_tls.trusted_ca_file)) + "/recovery.key";
}

Status BackupKeys::Load(const restore::MemberKeysFile::Options& options) {
  KEEL_ASSIGN_OR_RETURN(file_, restore::MemberKeysFile::Open(options));
  const Result<restore::MemberKeys> read = file_->Read();
  if (read.status().code() == Code::kDataLoss) {
    KEEL_LOG(kError, "backup_keys_damaged").Text("reason", read.status().message());
    return {};
  }
  KEEL_ASSIGN_OR_RETURN(saved_, read);
  const MutexLock lock(&mutex_);
  held_ = saved_.keys;
  // Anybody who can write to the archive could plant a plain base, for the next rebuild of a store.
  if (saved_.archive == restore::MemberKeys::Archive::kEncrypted)
    held_.set_plain(backup::Keys::Plain::kRefused);
  return {};
}

void BackupKeys::Start(const Environment& environment) {
  environment_ = environment;
  environment_.executor->Post([this] { Poll(); });
}

std::string BackupKeys::SealedCaOfNode() const {
  return environment_.node == nullptr ? "" : environment_.node->view()->auth().setup().sealed_ca;
}

backup::Keys BackupKeys::held() const {
  const MutexLock lock(&mutex_);
  return held_;
}

Result<backup::Keys> BackupKeys::ForWriting(const std::string& sealed_ca) const {
  const std::vector<backup::KeyName> names = KeyNamesIn(sealed_ca);
  backup::Keys keys = SelectKeys(held(), names);
  if (names.empty() || !keys.Has(names.back())) {
    return FailedPrecondition(
        "this member lacks the current key of the backups, so it archives nothing: start a member "
        "that has it, or run `keelctl cluster init --recovery-key FILE` here");
  }
  keys.Use(keys.Find(names.back()));
  keys.set_plain(backup::Keys::Plain::kRefused);
  return keys;
}

bool BackupKeys::LacksCurrent() const {
  const std::vector<backup::KeyName> names = KeyNamesIn(SealedCaOfNode());
  return !names.empty() && !held().Has(names.back());
}

std::string BackupKeys::EncodeForPeer() const {
  return SelectKeys(held(), KeyNamesIn(SealedCaOfNode())).EncodeDerived();
}

void BackupKeys::Add(backup::Key key, OnceCallback<Status> done) {
  environment_.executor->Post([this, key = std::move(key), done = std::move(done)]() mutable {
    Hold(key);
    std::move(done)(Save());
  });
}

void BackupKeys::Hold(const backup::Key& key) {
  const MutexLock lock(&mutex_);
  if (key.bytes.empty() || held_.Has(key.name())) return;
  held_.Add(key);
  is_saved_ = false;
  ++generation_;
}

void BackupKeys::Poll() {
  environment_.executor->PostAfter(kKeysPollUs, [this] { Poll(); });
  if (const std::string sealed_ca = SealedCaOfNode(); sealed_ca != complete_for_) {
    const auto is_held = [keys = held()](const backup::KeyName& name) { return keys.Has(name); };
    if (std::ranges::all_of(KeyNamesIn(sealed_ca), is_held)) {
      complete_for_ = sealed_ca;
      polls_lacking_ = 0;
    } else if (polls_lacking_++ % kPollsPerKeyRequest == 0) {
      environment_.core->Post([this] { AskPeers(); });
    }
  }
  const Status saved = Save();
  if (!std::exchange(has_save_failed_, !saved.ok()) && !saved.ok())
    KEEL_LOG(kError, "backup_keys_not_saved").Text("reason", saved.message());
}

void BackupKeys::AskPeers() {
  const node::NodeStatus status = environment_.node->status();
  if (is_stopping_ || status.membership == nullptr) return;
  for (const node::MemberInfo& member : status.membership->members()) {
    if (member.id == status.id) continue;
    environment_.prober->Probe(member, [this](Result<node::MemberDescription> reply) {
      if (!reply.ok()) return;
      environment_.executor->Post([this, keys = reply->backup_keys] { TakeFromPeer(keys); });
    });
  }
}

// The names check the keys, so it does not matter who has answered.
void BackupKeys::TakeFromPeer(const std::string& encoded) {
  backup::Keys offered;
  offered.AddEncoded(encoded);
  for (const backup::KeyName& name : KeyNamesIn(SealedCaOfNode())) Hold(offered.Find(name));
  (void)Save();  // the next poll reports a failure
}

Status BackupKeys::Save() {
  const auto view = environment_.node->view();
  const std::string& sealed_ca = view->auth().setup().sealed_ca;
  // After a start, the state may be older than the file.
  if (sealed_ca != saved_.sealed_ca &&
      ParseSealedCa(sealed_ca).serial() >= ParseSealedCa(saved_.sealed_ca).serial()) {
    saved_.sealed_ca = sealed_ca;
    is_saved_ = false;
  }
  if (const auto archive = KindOfArchive(view->settings());
      environment_.node->holds_state() && archive != saved_.archive) {
    saved_.archive = archive;
    is_saved_ = false;
  }
  if (is_saved_) return {};
  saved_.keys = held();
  KEEL_RETURN_IF_ERROR(file_->Write(saved_));
  is_saved_ = true;
  return {};
}

}  // namespace keel::server
