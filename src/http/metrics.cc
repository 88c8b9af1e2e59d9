#include "http/metrics.h"

#include <algorithm>
#include <charconv>
#include <fmt/format.h>
#include <iterator>

#include "quorate/commands/admin/readiness.h"

#include "http/metric_table.h"

namespace quorate::redis {
namespace {

std::string_view field_value(const InfoFields& fields, std::string_view name) {
  const auto at = std::ranges::find(fields, name, &InfoField::name);
  return at == fields.end() ? std::string_view() : at->value;
}

double value_of(const Metric& metric, const InfoField& field) {
  const std::string_view text =
      metric.part.empty() ? field.value : info_part(field.value, metric.part);
  if (text == "ok" || text == "up" || text == kReady) return 1;
  double number = 0;
  std::from_chars(text.begin(), text.end(), number);
  return number * metric.scale;
}

bool matches_field(const Metric& metric, const InfoField& field) {
  if (metric.label.empty()) return field.name == metric.field;
  return field.name.starts_with(metric.field.substr(0, metric.field.size() - 1)) &&
         !info_part(field.value, metric.part).empty();
}

// Percent-encodes a label value. Scripts choose their own error codes, which become labels, and a
// single byte of invalid UTF-8 would fail the whole scrape.
std::string label_value(std::string_view text) {
  std::string value;
  for (const char byte : text) {
    const bool plain = byte >= ' ' && byte <= '~' && byte != '"' && byte != '\\' && byte != '%';
    value += plain ? std::string(1, byte) : fmt::format("%{:02X}", static_cast<uint8_t>(byte));
  }
  return value;
}

std::string labels_of(const Metric& metric, const InfoField& field) {
  if (metric.label.empty()) return {};
  // The prefix "db" stays in the label, because redis_exporter writes db="db0".
  const size_t prefix = metric.field.ends_with("_*") ? metric.field.size() - 1 : 0;
  const std::string_view address = info_part(field.value, "address");
  return fmt::format("{{{}=\"{}\"{}}}", metric.label, label_value(field.name.substr(prefix)),
                     address.empty() ? "" : fmt::format(",address=\"{}\"", label_value(address)));
}

void append_family(std::string& text, std::string_view name, std::string_view help) {
  fmt::format_to(std::back_inserter(text), "# HELP {0} {1}\n# TYPE {0} {2}\n", name, help,
                 name.ends_with("_total") ? "counter" : "gauge");
}

void append_identity(std::string& text, const InfoFields& fields) {
  append_family(text, "redis_up", "Always 1: the node is up.");
  text += "redis_up 1\n";
  append_family(text, "redis_instance_info", "The node's version, role and settings, as labels.");
  text += "redis_instance_info{";
  for (const std::string_view name : {"redis_version", "quorate_version", "redis_mode", "role",
                                      "node_id", "tcp_port", "maxmemory_policy", "readiness"}) {
    fmt::format_to(std::back_inserter(text), "{}=\"{}\",", name, field_value(fields, name));
  }
  text.back() = '}';
  text += " 1\n";
}

}  // namespace

std::string metrics_text(const InfoFields& fields) {
  std::string text;
  append_identity(text, fields);
  for (const Metric& metric : all_metrics()) {
    const size_t before = text.size();
    for (const InfoField& field : fields) {
      if (!matches_field(metric, field)) continue;
      if (text.size() == before) append_family(text, metric.name, metric.help);
      fmt::format_to(std::back_inserter(text), "{}{} {:.15g}\n", metric.name,
                     labels_of(metric, field), value_of(metric, field));
    }
    if (metric.label != "db" || !field_value(fields, "db0").empty()) continue;
    // INFO omits an empty database, but its graph should drop to 0 rather than end.
    if (text.size() == before) append_family(text, metric.name, metric.help);
    fmt::format_to(std::back_inserter(text), "{}{{db=\"db0\"}} 0\n", metric.name);
  }
  return text;
}

}  // namespace quorate::redis
