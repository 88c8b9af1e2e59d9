// Events are what an operator must know to understand an incident, such as an election or a damaged
// disk (docs/operating/monitoring.md, "Events").
//
// Like the log, the queue of reports belongs to the process. The server takes them from there, and
// shares them with the other nodes. A text must have no secret, and must quote what a client has
// chosen. Thread: any.
#pragma once

#include <compare>
#include <cstdint>
#include <functional>
#include <string>
#include <string_view>
#include <vector>

namespace quorate::runtime {

// The file of events and the messages between nodes have these numbers.
enum class EventKind : uint8_t {
  election,
  health,
  membership,
  restart,
  damage,
  refusal,
  configuration,
  backup,
  restore,
  flush,
};
inline constexpr size_t kEventKinds = static_cast<size_t>(EventKind::flush) + 1;

enum class Severity : uint8_t { critical, warning, notice };

std::string_view name_of(EventKind kind);
std::string_view name_of(Severity severity);

struct Event {
  uint64_t time_ms = 0;   // Unix time
  std::string node = {};  // the address of the node that it is about
  EventKind kind = EventKind::election;
  Severity severity = Severity::notice;
  std::string text = {};
  uint64_t outage_ms = 0;  // the length of an outage that has ended with the event

  friend auto operator<=>(const Event&, const Event&) = default;
};

// Reports with the same kind and text combine while they wait, because groups and shards report the
// same cause one by one. Their amounts add up, and the longest outage remains.
struct EventReport {
  EventKind kind = EventKind::election;
  Severity severity = Severity::notice;
  std::string text = {};
  uint64_t amount = 0, outage_ms = 0;
  // Returns a further sentence about the combined figures.
  std::string (*describe)(uint64_t amount, uint64_t outage_ms) = nullptr;
  uint64_t age_ms = 0;  // how long before the report it has happened
};

// The report is dropped if too many are waiting.
void report_event(EventReport report);
// Also writes the text to the log.
void log_event(EventKind kind, Severity severity, std::string text);

// Takes the reports of the process while it exists. A later one replaces an earlier one.
class EventCollector {
 public:
  // `wake` is called on any thread when there is something to take, and must not report an event.
  explicit EventCollector(std::function<void()> wake);
  ~EventCollector();
  EventCollector(const EventCollector&) = delete;
  EventCollector& operator=(const EventCollector&) = delete;

  // Returns the events without their node.
  std::vector<Event> take();
  void wake() const { wake_(); }

 private:
  const std::function<void()> wake_;
};

}  // namespace quorate::runtime
