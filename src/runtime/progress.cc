#include "quorate/runtime/progress.h"

#include <algorithm>
#include <cmath>
#include <fmt/format.h>

#include "quorate/runtime/log.h"
#include "quorate/runtime/readable_numbers.h"

namespace quorate::runtime {
namespace {

constexpr uint64_t kProgressLogUs = 3'000'000;

}  // namespace

std::optional<uint64_t> ProgressStats::seconds_left() const {
  if (done == 0 || all < done) return std::nullopt;
  const double left = static_cast<double>(all - done) / static_cast<double>(done);
  return static_cast<uint64_t>(std::ceil(left * static_cast<double>(elapsed_ms) / 1000));
}

std::string ProgressStats::text(std::string_view unit) const {
  if (all == 0) return fmt::format("{} {}", done, unit);
  const auto left = seconds_left();
  return fmt::format("{} of {} {}{}", done, all, unit,
                     left ? fmt::format(", about {} s left", *left) : "");
}

std::string ProgressStats::percent_text() const {
  const auto left = seconds_left();
  return fmt::format(
      "{} %{}", 100 * std::min(done, all) / all,
      left ? ", about " + readable_duration(static_cast<double>(*left)) + " left" : "");
}

void ProgressStats::add(const ProgressStats& other) {
  running = running || other.running;
  done += other.done;
  all += other.all;
  elapsed_ms = std::max(elapsed_ms, other.elapsed_ms);
}

void Progress::expect(uint64_t more) {
  if (!stats_.running) {
    stats_ = {.running = true};
    began_us_ = logged_us_ = clock_.monotonic_us();
  }
  stats_.all += more;
}

void Progress::advance(uint64_t done) {
  if (!stats_.running) return;
  stats_.done += done;
  stats_.running = stats_.all == 0 || stats_.done < stats_.all;
  if (!stats_.running || clock_.monotonic_us() < logged_us_ + kProgressLogUs) return;
  logged_us_ = clock_.monotonic_us();
  spdlog::info("{}: {}", work_, stats().text(unit_));
}

ProgressStats Progress::stats() const {
  ProgressStats now = stats_;
  if (now.running) now.elapsed_ms = (clock_.monotonic_us() - began_us_) / 1000;
  return now;
}

}  // namespace quorate::runtime
