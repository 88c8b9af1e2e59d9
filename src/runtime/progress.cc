#include "quorate/runtime/progress.h"

#include <algorithm>
#include <cmath>
#include <fmt/format.h>
#include <spdlog/spdlog.h>

namespace quorate::runtime {
namespace {

constexpr uint64_t kProgressLogUs = 3'000'000;

}  // namespace

std::optional<uint64_t> ProgressFacts::seconds_left() const {
  if (done == 0 || all < done) return std::nullopt;
  const double left = static_cast<double>(all - done) / static_cast<double>(done);
  return static_cast<uint64_t>(std::ceil(left * static_cast<double>(elapsed_ms) / 1000));
}

std::string ProgressFacts::text(std::string_view unit) const {
  if (all == 0) return fmt::format("{} {}", done, unit);
  const auto left = seconds_left();
  return fmt::format("{} of {} {}{}", done, all, unit,
                     left ? fmt::format(", about {} s left", *left) : "");
}

void ProgressFacts::add(const ProgressFacts& other) {
  running = running || other.running;
  done += other.done;
  all += other.all;
  elapsed_ms = std::max(elapsed_ms, other.elapsed_ms);
}

void Progress::expect(uint64_t more) {
  if (!facts_.running) {
    facts_ = {.running = true};
    began_us_ = logged_us_ = clock_.monotonic_us();
  }
  facts_.all += more;
}

void Progress::advance(uint64_t done) {
  if (!facts_.running) return;
  facts_.done += done;
  facts_.running = facts_.all == 0 || facts_.done < facts_.all;
  if (!facts_.running || clock_.monotonic_us() < logged_us_ + kProgressLogUs) return;
  logged_us_ = clock_.monotonic_us();
  spdlog::info("{}: {}", work_, facts().text(unit_));
}

ProgressFacts Progress::facts() const {
  ProgressFacts now = facts_;
  if (now.running) now.elapsed_ms = (clock_.monotonic_us() - began_us_) / 1000;
  return now;
}

}  // namespace quorate::runtime
