#include "quorate/tools/status/status_tool.h"

#include <algorithm>
#include <array>
#include <fmt/format.h>
#include <memory>
#include <ranges>
#include <utility>
#include <vector>

#include "quorate/psync/remote/reply_parts.h"
#include "quorate/runtime/readable_numbers.h"
#include "quorate/runtime/utc_time.h"
#include "quorate/runtime/words.h"

#include "tools/import/remote_server.h"

namespace quorate::redis {
namespace {

constexpr size_t kScreenColumns = 100, kScreenIndent = 10;
constexpr std::string_view kScreenEvents = "5";
constexpr uint64_t kStatusResponseTimeoutUs = 10'000'000;

// Zones and host names are chosen by users, and must not control the terminal.
std::string screen_text(std::string_view reply) {
  std::string text(text_in_reply(reply));
  std::ranges::replace_if(text, [](char byte) { return byte < ' ' || byte > '~'; }, '?');
  return text;
}

std::string screen_field(std::string_view map, std::string_view name) {
  return screen_text(field_in_reply(map, name));
}

// Appends `label`, and beside it `text`, broken into lines at spaces.
void append_paragraph(std::string& screen, std::string_view label, std::string_view text) {
  constexpr size_t kWidth = kScreenColumns - kScreenIndent;
  while (!text.empty()) {
    const size_t end = text.size() <= kWidth ? text.npos : text.rfind(' ', kWidth);
    const std::string_view line = text.substr(0, end);
    screen += fmt::format("{:<{}} {}\n", std::exchange(label, {}), kScreenIndent - 1, line);
    text.remove_prefix(std::min(text.size(), line.size() + 1));
  }
}

void append_problem(std::string& screen, std::string_view problem) {
  const std::string severity = runtime::upper_case(screen_field(problem, "severity"));
  append_paragraph(screen, severity, screen_field(problem, "problem"));
  append_paragraph(screen, "", screen_field(problem, "advice"));
  const std::string command = screen_field(problem, "command");
  if (!command.empty()) screen += std::string(kScreenIndent + 2, ' ') + command + "\n";
}

using ScreenRow = std::array<std::string, 9>;

ScreenRow row_of_node(std::string_view node) {
  const auto figure = [node](std::string_view name, const auto& format) {
    const int64_t number = integer_in_reply(field_in_reply(node, name)).value_or(-1);
    return number < 0 ? std::string() : format(static_cast<uint64_t>(number));
  };
  const auto duration = [](uint64_t s) {
    return runtime::readable_duration(static_cast<double>(s));
  };
  const auto limit = [](uint64_t bytes) {
    return bytes == 0 ? "" : " of " + runtime::readable_bytes(bytes);
  };
  std::string state = screen_field(node, "liveness");
  if (state == "alive") state = screen_field(node, "readiness");
  return {screen_field(node, "address"),
          state.empty() ? "unknown" : state,
          screen_field(node, "zone"),
          screen_field(node, "version"),
          figure("uptime-seconds", duration),
          figure("clients", runtime::readable_count),
          figure("commands-per-second", runtime::readable_count),
          figure("memory-bytes", runtime::readable_bytes) + figure("maxmemory-bytes", limit),
          figure("disk-free-bytes", runtime::readable_bytes)};
}

void append_nodes(std::string& screen, std::string_view nodes) {
  std::vector<ScreenRow> rows{
      {"NODE", "STATE", "ZONE", "VERSION", "UP", "CLIENTS", "OPS/S", "MEMORY", "DISK FREE"}};
  for (const std::string_view node : elements_in_reply(nodes)) rows.push_back(row_of_node(node));
  std::array<size_t, std::tuple_size_v<ScreenRow>> widths{};
  for (const ScreenRow& row : rows) {
    for (size_t i = 0; i < row.size(); ++i) widths[i] = std::max(widths[i], row[i].size());
  }
  for (const ScreenRow& row : rows) {
    screen += '\n';
    for (size_t i = 0; i < row.size(); ++i) {
      const size_t width = i + 1 == row.size() ? 1 : widths[i] + 2;
      screen += fmt::format("{:<{}}", row[i].empty() ? "-" : row[i], width);
    }
  }
}

// Returns nothing if the node has an older release, or the user may not read the events.
std::string events_screen(std::string_view reply) {
  std::string screen;
  const auto events = elements_in_reply(reply);
  for (const std::string_view event : std::views::reverse(events)) {
    const int64_t time_ms = integer_in_reply(field_in_reply(event, "time-ms")).value_or(0);
    screen +=
        fmt::format("{}  {}\n", runtime::format_utc_time(static_cast<uint64_t>(time_ms) / 1000),
                    screen_field(event, "node"));
    append_paragraph(screen, "", screen_field(event, "text"));
  }
  if (screen.empty()) return screen;
  screen.pop_back();
  return "\n\nLAST EVENTS\n" + screen;
}

struct StatusJob {
  ServerAccess server;
  std::function<void(const std::string&)> say;

  runtime::Status run(Worker& worker) const {
    RemoteServer node(*server.connector, server.url);
    node.set_options(
        {.response_timeout_us = kStatusResponseTimeoutUs, .attempts = 1, .accepts_loading = true});
    const auto reply = node.call(worker, 0, {"DYN.STATUS"});
    if (!reply) return std::unexpected(reply.error());
    if (is_unknown_command(*reply)) {
      return runtime::fail(server.url.address() +
                           " lacks DYN.STATUS: --status needs Quorate 0.12.1 or later there");
    }
    const auto screen = status_screen(*reply);
    if (!screen) return node.refusal("DYN.STATUS", *reply);
    const auto events = node.call(worker, 0, {"DYN.EVENTS", kScreenEvents});
    say(screen->text + (events ? events_screen(*events) : ""));
    return screen->healthy ? runtime::Status() : runtime::fail("The cluster is not healthy.");
  }
};

}  // namespace

std::optional<StatusScreen> status_screen(std::string_view reply) {
  const auto healthy = integer_in_reply(field_in_reply(reply, "healthy"));
  if (!healthy) return std::nullopt;
  std::string screen = *healthy == 1 ? "The cluster is healthy.\n" : "";
  for (const std::string_view problem : elements_in_reply(field_in_reply(reply, "problems"))) {
    append_problem(screen, problem);
  }
  screen += '\n';
  const auto summary = elements_in_reply(field_in_reply(reply, "summary"));
  for (size_t i = 0; i + 1 < summary.size(); i += 2) {
    append_paragraph(screen, screen_text(summary[i]), screen_text(summary[i + 1]));
  }
  append_nodes(screen, field_in_reply(reply, "nodes"));
  return StatusScreen{*healthy == 1, std::move(screen)};
}

void show_status(runtime::Loop& loop, const ServerAccess& server,
                 std::function<void(const std::string&)> say, ImportDone done) {
  run_job(std::make_shared<StatusJob>(StatusJob{server, std::move(say)}), loop, std::move(done));
}

}  // namespace quorate::redis
