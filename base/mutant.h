// Switches that put a known bug (a "mutant") back into the code, to prove that the tests find it.
//
// In ordinary builds KEEL_MUTANT(x) is the constant false and costs nothing. In the test-only build
// (KEEL_MUTANTS defined) at most one mutant is active at a time; the test program sets it before it
// starts a simulated cluster, and no production code writes it.
#pragma once

#ifdef KEEL_MUTANTS

#include "base/mutant_list.h"

namespace keel::mutants {

// The active mutant. It needs no lock, because the test program runs one simulated cluster at a
// time.
inline Mutant active = Mutant::kNone;

}  // namespace keel::mutants

#define KEEL_MUTANT(name) (::keel::mutants::active == ::keel::mutants::Mutant::name)

#else

#define KEEL_MUTANT(name) false

#endif
