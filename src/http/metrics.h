// Metrics: the fields of INFO in the text format of Prometheus.
//
// Series that redis_exporter has carry its names, the others begin with quorate_. Thread: pure
// functions. Source: Prometheus, "Exposition formats", version 0.0.4.
#pragma once

#include <string>
#include <string_view>

#include "quorate/commands/admin/info_section.h"

namespace quorate::redis {

std::string metrics_text(const InfoFields& fields);
// Of all series of that name together.
double metric_sum(const InfoFields& fields, std::string_view name);

}  // namespace quorate::redis
