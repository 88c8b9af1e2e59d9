#include "quorate/runtime/events.h"

#include <algorithm>
#include <array>
#include <mutex>
#include <utility>

#include "quorate/runtime/log.h"
#include "quorate/runtime/process.h"

namespace quorate::runtime {
namespace {

constexpr size_t kWaitingReportsMax = 16;  // The limit applies to each kind of event.

struct WaitingReport {
  uint64_t time_ms = 0;
  EventReport report;
};

struct ReportQueue {
  std::mutex mutex;
  std::vector<WaitingReport> waiting;
  const EventCollector* collector = nullptr;
};

ReportQueue& report_queue() {
  static ReportQueue queue;
  return queue;
}

}  // namespace

std::string_view name_of(EventKind kind) {
  constexpr std::array<std::string_view, kEventKinds> kNames{
      "election", "health",        "membership", "restart", "damage",
      "refusal",  "configuration", "backup",     "restore", "flush"};
  return kNames.at(static_cast<size_t>(kind));
}

std::string_view name_of(Severity severity) {
  constexpr std::array<std::string_view, 3> kNames{"critical", "warning", "notice"};
  return kNames.at(static_cast<size_t>(severity));
}

void report_event(EventReport report) {
  ReportQueue& queue = report_queue();
  const std::scoped_lock lock(queue.mutex);
  size_t of_its_kind = 0;
  for (WaitingReport& waiting : queue.waiting) {
    EventReport& earlier = waiting.report;
    if (earlier.kind != report.kind) continue;
    ++of_its_kind;
    if (earlier.text != report.text) continue;
    earlier.amount += report.amount;
    earlier.outage_ms = std::max(earlier.outage_ms, report.outage_ms);
    return;
  }
  if (of_its_kind == kWaitingReportsMax) return;
  const uint64_t time_ms = make_system_clock()->wall_ms() - report.age_ms;
  queue.waiting.push_back({time_ms, std::move(report)});
  if (queue.waiting.size() == 1 && queue.collector != nullptr) queue.collector->wake();
}

void log_event(EventKind kind, Severity severity, std::string text) {
  constexpr std::array kLevels{spdlog::level::err, spdlog::level::warn, spdlog::level::info};
  spdlog::log(kLevels.at(static_cast<size_t>(severity)), "{}", text);
  report_event({kind, severity, std::move(text)});
}

EventCollector::EventCollector(std::function<void()> wake) : wake_(std::move(wake)) {
  ReportQueue& queue = report_queue();
  const std::scoped_lock lock(queue.mutex);
  queue.collector = this;
  if (!queue.waiting.empty()) wake_();
}

EventCollector::~EventCollector() {
  ReportQueue& queue = report_queue();
  const std::scoped_lock lock(queue.mutex);
  if (queue.collector == this) queue.collector = nullptr;
}

std::vector<Event> EventCollector::take() {
  ReportQueue& queue = report_queue();
  const std::scoped_lock lock(queue.mutex);
  std::vector<Event> events;
  if (queue.collector != this) return events;
  for (auto& [time_ms, report] : std::exchange(queue.waiting, {})) {
    if (!report.text.ends_with('.')) report.text += '.';
    if (report.describe != nullptr)
      report.text += " " + report.describe(report.amount, report.outage_ms);
    events.push_back(
        {time_ms, {}, report.kind, report.severity, std::move(report.text), report.outage_ms});
  }
  return events;
}

}  // namespace quorate::runtime
