#include "server/api/release/adoption.h"

#include <algorithm>

#include "base/text.h"

namespace keel::server_api {

namespace {

using Objection = api::ReleaseObjection;

constexpr int kNamedInstancesMax = 100;
constexpr size_t kInstanceNameBytesMax = 256;

std::string CountInstances(uint64_t count, const std::string& kind = "") {
  return std::to_string(count) + " " + kind + (count == 1 ? "instance" : "instances");
}

}  // namespace

void AdoptionCounter::Add(const releases::InstanceReport& report, bool is_settled) {
  const std::string& name = report.instance.name;
  const bool rejects = report.rejected.has_value() && report.rejected->version == release_.version;
  if (rejects) Object(Objection::REJECTED, name, report.rejected->reason);
  if (!release_.Chooses(prefix_, report.instance)) return;
  ++chosen_;
  if (is_settled) ++settled_;
  if (rejects) return;
  if (report.version != release_.version) return Object(Objection::WAITING, name, "");
  if (report.is_unhealthy) {
    // An instance that was unhealthy before must not hold back the candidate that may cure it.
    if (!release_.unhealthy_before.contains(report.instance.HashName()))
      return Object(Objection::UNHEALTHY, name, "");
    ++still_unhealthy_;
  }
  if (!report.needs_restart.empty())
    return Object(Objection::NEEDS_RESTART, name, Join(report.needs_restart, ", "));
  if (!is_settled) return Object(Objection::STARTING, name, "");
  ++running_;
}

void AdoptionCounter::Object(Objection::Kind kind, const std::string& name,
                             const std::string& detail) {
  Objection& objection = objections_[kind];
  objection.set_count(objection.count() + 1);
  if (objection.instances_size() == kNamedInstancesMax) return;
  Objection::Instance* const instance = objection.add_instances();
  instance->set_name(releases::CutText(name, kInstanceNameBytesMax));
  instance->set_detail(releases::CutText(detail, releases::InstanceReport::kReasonBytesMax));
}

api::ReleaseAdoption AdoptionCounter::Finish() const {
  // An instance that crashes cannot report a rejection. A few may stop for other reasons.
  const auto are_too_few = [&](uint64_t left) {
    return release_.chosen > 0 && left <= release_.chosen / 2;
  };
  const uint64_t stopped = release_.chosen - std::min(release_.chosen, settled_);
  auto objections = objections_;
  if (are_too_few(settled_))
    objections[Objection::STOPPED].set_count(static_cast<int64_t>(stopped));

  api::ReleaseAdoption adoption;
  // The reports of a program that keeps crashing pile up before the first one has ended. A few new
  // ones are normal in a large fleet.
  if (const auto starting = objections.find(Objection::STARTING); starting != objections.end()) {
    adoption.set_starting(starting->second.count());
    if (2 * static_cast<uint64_t>(adoption.starting()) < release_.chosen)
      objections.erase(starting);
  }
  adoption.set_chosen(static_cast<int64_t>(chosen_));
  adoption.set_running(static_cast<int64_t>(running_));
  adoption.set_stopped(static_cast<int64_t>(stopped));
  adoption.set_still_unhealthy(static_cast<int64_t>(still_unhealthy_));
  for (auto& [kind, objection] : objections) {
    const auto count = static_cast<uint64_t>(objection.count());
    std::string text;
    if (kind == Objection::REJECTED) {
      adoption.set_rejecting(objection.count());
      text = CountInstances(count) + " rejected the candidate";
    } else if (kind == Objection::STOPPED) {
      objection.set_is_temporary(!are_too_few(chosen_));
      text = std::to_string(count) + " of " + std::to_string(release_.chosen) +
             " chosen instances have stopped" +
             (objection.is_temporary() ? " or restarted" : ", perhaps because of the candidate");
    } else if (kind == Objection::STARTING) {
      objection.set_is_temporary(true);
      text = CountInstances(count, "new ") + " must first run for " +
             std::to_string(kSettledReportAgeMs / 1'000) + " seconds";
    } else if (kind == Objection::WAITING) {
      adoption.set_waiting(objection.count());
      objection.set_is_temporary(true);
      text = "the candidate does not run yet on " + CountInstances(count, "chosen ");
    } else if (kind == Objection::UNHEALTHY) {
      adoption.set_unhealthy(objection.count());
      objection.set_is_temporary(true);
      text = CountInstances(count, "chosen ") + " became unhealthy with the candidate";
    } else {
      adoption.set_needing_restart(objection.count());
      text = CountInstances(count, "chosen ") + " can run the candidate only after a restart";
    }
    objection.set_kind(kind);
    objection.set_text(text);
    *adoption.add_objections() = std::move(objection);
  }
  return adoption;
}

}  // namespace keel::server_api
