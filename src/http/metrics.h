// These functions render the fields of INFO as metrics in Prometheus's text format.
//
// Metrics that redis_exporter also has use its names, and the others begin with quorate_. Thread:
// any; the functions are pure. Source: Prometheus, "Exposition formats", version 0.0.4.
#pragma once

#include <string>

#include "quorate/commands/admin/info_section.h"

namespace quorate::redis {

std::string metrics_text(const InfoFields& fields);

}  // namespace quorate::redis
