// check_older_members() keeps a node from converting its files while its cluster still runs with a
// data format that this release cannot share (docs/changes.md, "Upgrading from 0.14.0"). It asks
// the members that the saved member list shows with such a format for their hellos. A member that
// is stopped, or runs this release already, is no obstacle.
//
// Thread: the loop's, before it runs.
#pragma once

#include "quorate/config/config.h"
#include "quorate/runtime/error.h"
#include "quorate/runtime/files.h"
#include "quorate/runtime/random.h"
#include "quorate/runtime/uv_loop.h"

namespace quorate::server {

// Reads the directory and changes nothing in it. It runs the loop for a few seconds at most.
runtime::Status check_older_members(const Config& config, runtime::FileSystem& files,
                                    runtime::UvLoop& loop, runtime::Connector& connector,
                                    runtime::Random& random);

}  // namespace quorate::server
