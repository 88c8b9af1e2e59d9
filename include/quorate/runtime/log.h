// The log, which is spdlog's default logger. Include this header instead of spdlog's own.
//
// Each call of spdlog would instantiate all of fmt's formatting code in its translation unit, which
// takes longer to compile than most of the units themselves. This header declares that log.cc has
// the only instance. Thread: any.
#pragma once

#include <fmt/format.h>
#include <spdlog/spdlog.h>

#if FMT_VERSION / 10000 == 9
extern template void fmt::detail::vformat_to<char>(buffer<char>&, string_view, format_args,
                                                   locale_ref);
#endif
