// BackgroundSaves is the interface through which BGSAVE starts a dump of the present instant. Every
// ServerControl implements it. Thread: the control thread.
#pragma once

#include <functional>

#include "quorate/runtime/error.h"

namespace quorate::redis {

class BackgroundSaves {
 public:
  virtual ~BackgroundSaves() = default;
  // Like ServerControl::save_dump(), but calls `begun` as soon as no later write can be in the
  // file, or with the error that has prevented that. The save fails if it loses its snapshot.
  virtual bool save_in_background(std::move_only_function<void(runtime::Status)> begun) = 0;
};

}  // namespace quorate::redis
