// The plain values with which keel/live_config.h and keel/services.h describe configs and
// instances.
#pragma once

#include "api/releases/records.h"

namespace keel {

using releases::AddLabels;
using releases::CheckConfigPrefix;
using releases::ConfigValues;
using releases::ConfigVersion;
using releases::Instance;
using releases::Labels;
using releases::Rejection;

}  // namespace keel
