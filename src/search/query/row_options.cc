#include "search/query/row_options.h"

#include <algorithm>

namespace quorate::redis::search {

bool RowOptions::parse(ArgumentReader& in) {
  if (pipeline_.parse_step(in)) return true;
  if (!in.skip("LOAD")) return false;
  if (pipeline_.has_groups()) throw Refusal("LOAD cannot be applied after projectors or reducers");
  if (in.skip("*")) {
    loads_all_ = true;
    return true;
  }
  for (const auto& named : parse_identifiers(in.list("LOAD"))) loaded_.push_back(named);
  if (loaded_.size() > 4 * kFieldsMax) throw Refusal("ERR more than 4096 fields are loaded");
  return true;
}

// As in RediSearch, a sortable field that no LOAD names has the value by which it sorts, which is
// in lower case unless the field has UNF.
void RowOptions::add_input(const Definition& definition, const std::string& name,
                           Selection& selection) const {
  if (std::ranges::contains(selection.columns, name, &Column::name)) return;
  const auto id = definition.find(name);
  if (!id && name != "__key" && !loads_all_)
    throw Refusal("Property `" + excerpt(name) + "` not loaded nor in schema");
  selection.add_column(definition, name, name);
  if (!id) return;
  const Field& field = definition.fields[*id];
  const bool is_text = field.type == FieldType::text || field.type == FieldType::tag;
  if (field.has_indexed_value() && (field.type == FieldType::numeric || (is_text && !loads_all_))) {
    selection.columns.back().of = Column::Of::indexed;
    selection.columns.back().field = *id;
  }
}

void RowOptions::add_columns(const Definition& definition, Selection& selection) const {
  const auto bare = [](std::string_view name) {
    return name.substr(name.starts_with('@') ? 1 : 0);
  };
  selection.all_values = loads_all_;
  for (const auto& [identifier, name] : loaded_)
    selection.add_column(definition, bare(identifier), bare(name));
  for (const std::string& name : pipeline_.inputs()) add_input(definition, name, selection);
}

bool RowOptions::remove_unneeded_columns(Selection& selection) const {
  const WordSet inputs(pipeline_.inputs().begin(), pipeline_.inputs().end());
  const size_t removed = std::erase_if(selection.columns, [&](const Column& column) {
    return column.is_read_from_key() && !inputs.contains(column.name);
  });
  return std::exchange(selection.all_values, false) || removed != 0;
}

std::vector<std::string> RowOptions::load_arguments() const {
  std::vector<std::string> args;
  for (const auto& [identifier, name] : loaded_)
    args.insert(args.end(), {"LOAD", "3", std::string(identifier), "AS", std::string(name)});
  if (loads_all_) args.insert(args.end(), {"LOAD", "*"});
  return args;
}

}  // namespace quorate::redis::search
