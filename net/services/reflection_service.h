// Server reflection, v1 and v1alpha: describes the table's services, from the Protobuf descriptors
// that are linked into the program.
//
// The two versions differ only in name, so one implementation serves both. The service keeps no
// state; the table must outlive it.
#pragma once

#include "net/rpc/method_table.h"

namespace keel::net {

// The service lists all methods that the table has at the time of the request, including its own.
void AddReflection(MethodTable* table);

}  // namespace keel::net
