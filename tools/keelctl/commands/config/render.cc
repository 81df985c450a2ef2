// render: keeps files and the environment of a program in step with keys, releases and services.
#include <algorithm>
#include <optional>
#include <set>
#include <utility>

#include "base/text.h"
#include "tools/keelctl/calls/interrupt.h"
#include "tools/keelctl/cli/command.h"
#include "tools/keelctl/render/inputs.h"
#include "tools/keelctl/render/installer.h"
#include "tools/keelctl/render/plan.h"
#include "tools/keelctl/text/units.h"

namespace keel::ctl {
namespace {

constexpr std::chrono::milliseconds kRenderPollInterval(20);
constexpr std::chrono::seconds kRenderRetryInterval(1);
constexpr std::chrono::seconds kCheckRetryIntervalMax(30);

// Several commands may share a cache directory, so the name of the file depends on the plan.
keel::CacheFile::Options RenderCacheOf(const RenderPlan& plan, const FlagValues& flags) {
  std::vector<std::string> parts = plan.variable_prefixes;
  parts.push_back(plan.prefix);
  for (const RenderTarget& target : plan.targets)
    parts.push_back(target.source + ":" + target.destination);
  return {
      .directory = flags.Text("cache-directory"), .kind = "render", .subject = Join(parts, "\n")};
}

class Renderer {
 public:
  Renderer(CommandContext* context, RenderPlan plan)
      : context_(*context),
        client_(&context->calls().client()),
        plan_(std::move(plan)),
        is_once_(context->flags().Switch("once")),
        installer_(context, &plan_),
        waiter_([this] { return interrupt::StopRequested() || installer_.PollExit(); }),
        services_(client_, context->flags().Text("cache-directory")),
        cache_(RenderCacheOf(plan_, context->flags())),
        cached_(cache_.Read()),
        may_use_cache_(cached_.has_value()) {
    if (cached_.has_value()) good_ = keel::GoodVersions::FromCache(*cached_);
    if (!plan_.prefix.empty()) releases_.emplace(client_, plan_.prefix, plan_.instance);
  }

  ExitCode Run() {
    std::chrono::seconds check_delay = kRenderRetryInterval;
    for (bool is_first = true;; is_first = false) {
      keel::Snapshot snapshot(client_->WithTimeout(ReadTimeout()), &waiter_);
      const Round round = RenderFromCluster(&snapshot);
      const bool has_used_cache = MayUseCache(round) && RenderFromCache(round.result.status);
      if (round.has_failed_check) StartWithExistingFiles();
      if (const auto code = installer_.PollExit()) return *code;
      if (interrupt::StopRequested()) return EndAfterSignal(round.result);
      const Outcome outcome = round.result.outcome;
      if (outcome != Outcome::kInstalled && !has_used_cache) {
        const bool may_pass = outcome == Outcome::kRejected ||
                              keel::ErrorKindOf(round.result.status) == keel::ErrorKind::kCompacted;
        if (is_once_ || (is_first && !may_pass)) return Fail(round.result);
      }
      NoteProblems(round, has_used_cache);
      const bool has_judged = outcome == Outcome::kInstalled || outcome == Outcome::kRejected;
      if (has_judged) rejected_ = round.rejected;
      Report();
      if (is_once_) return installer_.AwaitExit();
      // A check may also fail for a reason that passes, such as a name that does not resolve.
      keel::Milliseconds delay = round.has_failed_check ? check_delay : keel::kRereadInterval;
      if (!has_judged) delay = kRenderRetryInterval;
      check_delay = round.has_failed_check ? std::min(2 * check_delay, kCheckRetryIntervalMax)
                                           : kRenderRetryInterval;
      AwaitChange(has_judged ? &snapshot : nullptr, Clock::now() + delay);
      if (interrupt::StopRequested() || installer_.PollExit()) return installer_.AwaitExit();
    }
  }

 private:
  using Clock = std::chrono::steady_clock;

  enum class Outcome : uint8_t {
    kInstalled,
    kRejected,  // for a missing or unusable key, or by --check; other keys may cure that
    kNotRead,
    kNotWritten,
  };
  struct Attempt {
    Outcome outcome = Outcome::kInstalled;
    Status status;
  };
  // The result of trying the versions on offer.
  struct Round {
    Attempt result;
    // The first version that was refused.
    std::optional<keel::Rejection> rejected;
    bool has_failed_check = false;
  };

  // If there is a cache, the start does not wait long for the cluster.
  [[nodiscard]] keel::Milliseconds ReadTimeout() const {
    const keel::Milliseconds usual = client_->view().timeout;
    const bool has_cache = may_use_cache_ && !running_.has_value();
    return has_cache || usual.count() == 0 ? keel::kStartTimeout : usual;
  }

  Round RenderFromCluster(keel::Snapshot* snapshot) {
    // Without --prefix there is one version, which has no keys.
    Result<std::vector<keel::Offer>> offers = std::vector<keel::Offer>(1);
    if (releases_.has_value()) offers = releases_->ReadOffers(snapshot);
    if (!offers.ok()) return {.result = {Outcome::kNotRead, offers.status()}};
    good_.DropCandidateUnlessIn(*offers);
    // A promotion counts even while the check fails for another reason, such as a service.
    if (running_.has_value() && running_->version == offers->back().version)
      good_.Accept(offers->back());
    SaveCache();
    Round round;
    for (const keel::Offer& offer : *offers) {
      round.result = releases_.has_value() && offer.values.empty()
                         ? Attempt{Outcome::kRejected, releases_->NoKeys()}
                         : Try(offer, snapshot);
      if (round.result.outcome == Outcome::kInstalled) {
        good_.Accept(offer);
        SaveCache();
      }
      if (round.result.outcome != Outcome::kRejected) return round;
      if (round.result.status.code() == Code::kAborted) round.has_failed_check = true;
      if (round.rejected.has_value()) continue;
      round.rejected = {offer.version, std::string(round.result.status.message())};
    }
    if (running_.has_value()) FallBack(*offers, snapshot, &round);
    return round;
  }

  // Renders the last good version again, because services and other keys must still reach the
  // files. A candidate that is no longer on offer stays only if the promoted version cannot return.
  void FallBack(const std::vector<keel::Offer>& offers, keel::Snapshot* snapshot, Round* round) {
    const auto is_offered = [&](const keel::Offer& version) {
      return std::ranges::count(offers, version.version, &keel::Offer::version) != 0;
    };
    if (is_offered(*running_)) return;
    std::vector<keel::Offer> versions = {*running_};
    if (good_.promoted && good_.promoted->version != running_->version &&
        !is_offered(*good_.promoted)) {
      versions.insert(versions.begin(), *good_.promoted);
    }
    for (const keel::Offer& version : versions) {
      const Attempt attempt = Try(version, snapshot);
      if (attempt.status.code() == Code::kAborted) round->has_failed_check = true;
      if (attempt.outcome == Outcome::kRejected) continue;
      if (attempt.outcome != Outcome::kInstalled) round->result = attempt;
      SaveCache();
      return;
    }
  }

  [[nodiscard]] bool MayUseCache(const Round& round) const {
    if (!may_use_cache_ || running_.has_value() || interrupt::StopRequested()) return false;
    return round.result.outcome == Outcome::kRejected ||
           (round.result.outcome == Outcome::kNotRead &&
            !keel::IsLastingFailure(round.result.status));
  }

  bool RenderFromCache(const Status& cause) {
    context_.terminal().Note("starting from the cache: " + std::string(cause.message()));
    may_use_cache_ = false;
    Status status = NotFound("it has only a candidate that is no longer offered to this instance");
    for (const keel::Offer& version : good_.InOrder()) {
      // The newest lists are better, unless they have an instance that the check refuses.
      for (const bool uses_cached_lists : {false, true}) {
        status = Try(version, nullptr, uses_cached_lists).status;
        if (status.ok()) return true;
      }
    }
    context_.terminal().Note("cannot use the cache: " + std::string(status.message()));
    return false;
  }

  // One bad registration must not keep a proxy from starting.
  void StartWithExistingFiles() {
    if (is_once_ || running_.has_value() || plan_.program.empty() ||
        !plan_.variable_prefixes.empty() || interrupt::StopRequested() ||
        std::exchange(has_tried_existing_files_, true)) {
      return;
    }
    if (installer_.StartWithExistingFiles().ok())
      context_.terminal().Note("started with the existing files");
  }

  // Renders and installs one version. Without a snapshot, all other data comes from the cache.
  Attempt Try(keel::Offer config, keel::Snapshot* snapshot, bool uses_cached_lists = false) {
    const bool is_live = snapshot != nullptr;
    const bool from_cache = config.from_cache || !is_live;
    RenderInputs inputs({.prefix = plan_.prefix,
                         .config = &config,
                         .snapshot = snapshot,
                         .cached = is_live ? nullptr : &*cached_,
                         .services = &services_,
                         .service_timeout = is_live ? ReadTimeout() : keel::Milliseconds(0),
                         .needs_fresh_lists = is_live && (!running_.has_value() || from_cache_),
                         .uses_cached_lists = uses_cached_lists});
    const Result<RenderOutput> output = RenderAll(plan_, &inputs);
    if (!inputs.failure().ok()) return {Outcome::kNotRead, inputs.failure()};
    if (!output.ok()) return {Outcome::kRejected, output.status()};
    for (const std::string& warning : output->warnings) {
      if (!warnings_.contains(warning)) context_.terminal().Note(warning);
    }
    warnings_ = output->warnings;
    const Status status = installer_.Install(
        *output, {.revision = is_live ? snapshot->revision() : Revision(), .is_cache = from_cache});
    if (status.code() == Code::kAborted) return {Outcome::kRejected, status};
    if (!status.ok()) return {Outcome::kNotWritten, status};
    if (is_live) cached_ = inputs.read();
    if (std::exchange(from_cache_, from_cache) && !from_cache) {
      context_.terminal().Note("no longer using the cache: the data comes from the cluster");
    }
    if (releases_.has_value() && (!running_ || running_->version != config.version)) {
      context_.terminal().Note("running the " +
                               std::string(config.is_candidate ? "candidate " : "version ") +
                               config.version + " of " + plan_.prefix);
    }
    running_ = std::move(config);
    return {};
  }

  void SaveCache() {
    if (cached_.has_value()) cache_.Write(good_.ToCache(*cached_));
  }

  // Prints each problem once.
  void NoteProblems(const Round& round, bool has_used_cache) {
    const bool is_new_rejection = releases_ && round.rejected && round.rejected != rejected_;
    if (is_new_rejection) {
      context_.terminal().Note("rejected the version " + round.rejected->version + " of " +
                               plan_.prefix + ": " + round.rejected->reason);
    }
    const Status& status = round.result.status;
    // The messages of one outage differ from attempt to attempt.
    const bool is_outage = keel::ErrorKindOf(status) == keel::ErrorKind::kUnavailable;
    const std::string problem = is_outage ? "outage" : std::string(status.message());
    const bool is_said = has_used_cache || (is_new_rejection && round.rejected->reason == problem);
    if (std::exchange(last_problem_, problem) != problem && !status.ok() && !is_said) {
      context_.terminal().Note("not rendered, waiting: " + std::string(status.message()));
    }
  }

  void Report() {
    if (!releases_.has_value() || (is_once_ && plan_.program.empty())) return;
    const interrupt::BlockedSignals blocked_in_new_thread;
    releases_->Report(running_.has_value() ? running_->version : "", rejected_);
  }

  [[nodiscard]] ExitCode Fail(const Attempt& attempt) const {
    if (attempt.outcome == Outcome::kNotRead) return context_.Fail(attempt.status);
    return context_.Fail(attempt.outcome == Outcome::kRejected ? ExitCode::kError : ExitCode::kIo,
                         attempt.status.message());
  }

  ExitCode EndAfterSignal(const Attempt& attempt) {
    if (attempt.status.code() == Code::kCancelled) {
      if (is_once_) return context_.Fail(ExitCode::kInterrupted, attempt.status.message());
      context_.terminal().Note(std::string(attempt.status.message()));
    } else if (is_once_ && !running_.has_value()) {
      return Fail(attempt);
    }
    return installer_.AwaitExit();
  }

  // Waits until keelctl must end, or it is time to render again: at `due`, or after a change if
  // there is a snapshot.
  void AwaitChange(keel::Snapshot* snapshot, Clock::time_point due) {
    while (Clock::now() < due && !interrupt::StopRequested() && !installer_.PollExit()) {
      const Clock::time_point next = std::min(due, Clock::now() + kRenderPollInterval);
      if (snapshot == nullptr) {
        interrupt::SleepUntil(next);
      } else if (services_.TakeChange() || snapshot->WaitForChange(next)) {
        due = Clock::now() + ToMilliseconds(context_.flags().DurationUs("wait"));
        if (snapshot->has_lost_watch()) due += keel::kPauseAfterFailure;
        snapshot = nullptr;
      }
    }
  }

  CommandContext& context_;
  const keel::Client* const client_;
  const RenderPlan plan_;
  const bool is_once_;
  Installer installer_;
  keel::Waiter waiter_;
  ServiceLists services_;
  std::optional<keel::ReleaseClient> releases_;  // with --prefix
  keel::CacheFile cache_;
  // The other keys and the lists with which the files have last passed, at first from the cache.
  std::optional<keel::CacheFile::Entries> cached_;
  bool may_use_cache_;
  bool has_tried_existing_files_ = false;
  keel::GoodVersions good_;
  // The version in the files, once there is one.
  std::optional<keel::Offer> running_;
  bool from_cache_ = false;
  std::optional<keel::Rejection> rejected_;
  std::string last_problem_;
  std::set<std::string> warnings_;  // of the last output
};

ExitCode RunRender(CommandContext& context) {
  Result<RenderPlan> plan = ReadRenderPlan(context);
  if (!plan.ok()) return context.Fail(ExitCode::kBadArguments, plan.status().message());
  return Renderer(&context, *std::move(plan)).Run();
}

constexpr Flag kRenderFlags[] = {
    {"service", 0, FlagKind::kText, "",
     "write the instances of services to a file, as NAME[,NAME]:FILE; may be repeated"},
    {"format", 0, FlagKind::kText, "{address}",
     "the line for each instance; give one for each --service"},
    {"exec", 0, FlagKind::kText, "", "run this program, and restart it after a change"},
    {"signal", 0, FlagKind::kText, "",
     "send this signal, such as HUP, instead of a restart when files change"},
    {"reload", 0, FlagKind::kText, "", "run this command, instead of a restart, when files change"},
    {"check", 0, FlagKind::kText, "",
     "replace a file only if this command succeeds; $KEEL_FILE is the new one"},
    {"env", 0, FlagKind::kText, "",
     "give the program the keys under this prefix as variables; may be repeated"},
    {"prefix", 0, FlagKind::kText, "",
     "follow the releases of the config under this prefix, and report the version"},
    {"instance", 0, FlagKind::kText, "",
     "the name of this instance in releases (default: $KEEL_INSTANCE, or the host name)"},
    {"label", 0, FlagKind::kText, "",
     "a label such as zone=a for releases; may be repeated (default: $KEEL_LABELS)"},
    {"cache-directory", 0, FlagKind::kText, "",
     "keep a copy here, to start while Keel is down (default: $KEEL_CACHE_DIRECTORY)"},
    {"once", 0, FlagKind::kSwitch, "false", "render once, and ignore later changes"},
    {"mode", 0, FlagKind::kText, "",
     "the permissions of the files, such as 0600 (default: keep them)"},
    {"wait", 0, FlagKind::kDuration, "100ms", "time to collect further changes before rendering"},
    {"kill-timeout", 0, FlagKind::kDuration, "10s", "time between TERM and KILL at a restart"},
};
constexpr std::string_view kRenderDetails =
    "KEY:FILE writes the value of a key to a file; the file - is standard output. All keys come\n"
    "from one revision, and each file is replaced atomically. After an error, such as a missing\n"
    "key, the old files stay. The program gets keelctl's signals, and keelctl ends with its exit\n"
    "code. A failed --check is retried, but a failed --reload is not.\n"
    "With --prefix, a version that lacks a key or fails --check is reported as rejected.\n"
    "A program that starts from the cache gets KEEL_FROM_CACHE=true.\n\n"
    "A line of --format that has {address}, {host}, {ip}, {port}, {weight} or {id} is written\n"
    "once for each instance. Other lines are written once for each service, whose name is\n"
    "{service}. Instances with weight 0 are left out. If you use {ip}, so are instances whose\n"
    "address is a host name.\n\n"
    "Examples:\n"
    "  keelctl render app/config:/etc/app.conf --reload 'systemctl reload app'\n"
    "  keelctl render --service orders:/etc/nginx/orders.servers --format 'server {address};' \\\n"
    "    --reload 'nginx -s reload'\n"
    "  keelctl render --env app/ --exec ./server\n";

const Registration kRenderCommand(
    heading::kConfig, 20,
    {{"render", "[options] [<key>:<file>]... [-- program]",
      "Keeps files and environment variables in sync with keys and services", RunRender,
      kRenderDetails, kRenderFlags}});

}  // namespace
}  // namespace keel::ctl
