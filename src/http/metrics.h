// These functions render the fields of INFO as metrics in Prometheus's text format.
//
// Metrics that redis_exporter also has use its names, and the others begin with quorate_. Thread:
// any; the functions are pure. Source: Prometheus, "Exposition formats", version 0.0.4.
#pragma once

#include <string>
#include <string_view>

#include "quorate/commands/admin/info_section.h"

namespace quorate::redis {

std::string metrics_text(const InfoFields& fields);
// Returns the sum of all series of the metric with that name.
double metric_sum(const InfoFields& fields, std::string_view name);

}  // namespace quorate::redis
