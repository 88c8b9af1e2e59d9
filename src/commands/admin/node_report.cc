#include "commands/admin/node_report.h"

#include <algorithm>

#include "quorate/commands/admin/info_section.h"
#include "quorate/object/counter.h"
#include "quorate/protocol/resp/reply_reader.h"

namespace quorate::redis {
namespace {

using ReportFields = std::map<std::string, std::string, std::less<>>;

ReportFields fields_of_info(std::string_view text) {
  ReportFields fields;
  while (!text.empty()) {
    const std::string_view line = text.substr(0, text.find("\r\n"));
    text.remove_prefix(std::min(text.size(), line.size() + 2));
    const size_t colon = line.find(':');
    if (colon != line.npos) fields.emplace(line.substr(0, colon), line.substr(colon + 1));
  }
  return fields;
}

std::string_view reported_text(const ReportFields& fields, std::string_view field,
                               std::string_view part) {
  const auto at = fields.find(field);
  if (at == fields.end()) return {};
  return part.empty() ? std::string_view(at->second) : info_part(at->second, part);
}

uint64_t reported_number(std::string_view text) {
  return static_cast<uint64_t>(std::max<int64_t>(0, object::parse_integer(text).value_or(0)));
}

}  // namespace

NodeReport::NodeReport(std::string_view before, std::string_view after)
    : before_(fields_of_info(before)), after_(fields_of_info(after)) {}

NodeReport NodeReport::parse(std::string_view reply) {
  ReplyReader reader(reply);
  const uint64_t texts = reader.number('*');
  const std::string_view before = reader.bulk(), after = reader.bulk();
  return reader.ok() && texts >= 2 ? NodeReport(before, after) : NodeReport();
}

std::string_view NodeReport::text(std::string_view field, std::string_view part) const {
  return reported_text(after_, field, part);
}

uint64_t NodeReport::number(std::string_view field, std::string_view part) const {
  return reported_number(text(field, part));
}

uint64_t NodeReport::increase(std::string_view field, std::string_view part) const {
  if (before_.empty()) return 0;
  const uint64_t now = number(field, part);
  return now - std::min(now, reported_number(reported_text(before_, field, part)));
}

double NodeReport::rate(std::string_view field, std::string_view part) const {
  return quotient(increase(field, part), increase("server_time_usec")) * 1e6;
}

std::vector<std::string_view> NodeReport::fields(std::string_view prefix) const {
  std::vector<std::string_view> names;
  for (auto at = after_.lower_bound(prefix); at != after_.end(); ++at) {
    if (!at->first.starts_with(prefix)) break;
    names.emplace_back(at->first);
  }
  return names;
}

}  // namespace quorate::redis
