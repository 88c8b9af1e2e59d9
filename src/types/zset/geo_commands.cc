// The GEO commands. A place is a member of a sorted set whose score is a geohash.
//
// GEORADIUS and GEORADIUSBYMEMBER take as fixed arguments what GEOSEARCH takes as options. Source:
// Redis 7.2 geo.c.
#include <algorithm>
#include <fmt/format.h>
#include <optional>
#include <string>
#include <string_view>
#include <utility>
#include <vector>

#include "quorate/engine/arguments.h"
#include "quorate/engine/read_key.h"
#include "quorate/object/score.h"
#include "quorate/protocol/table/command_table.h"
#include "quorate/protocol/table/spec_parts.h"
#include "quorate/types/zset/geohash.h"
#include "quorate/types/zset/sorted_set_ref.h"

#include "types/command_parts.h"
#include "types/zset/sorted_set_range.h"
#include "types/zset/sorted_set_type.h"

namespace quorate::redis {
namespace {

std::optional<Place> place_argument(CommandContext& context, size_t at) {
  const auto longitude = score_argument(context, at);
  const auto latitude = longitude ? score_argument(context, at + 1) : std::nullopt;
  if (!latitude) return std::nullopt;
  const Place place{*longitude, *latitude};
  if (is_on_map(place)) return place;
  return refuse(context, fmt::format("ERR invalid longitude,latitude pair {:f},{:f}",
                                     place.longitude, place.latitude));
}

// Parses a unit, and returns its length in metres.
std::optional<double> unit_argument(CommandContext& context, size_t at) {
  constexpr std::pair<std::string_view, double> kUnits[] = {
      {"M", 1}, {"KM", 1000}, {"FT", 0.3048}, {"MI", 1609.34}};
  for (const auto& [name, length_m] : kUnits) {
    if (same_name(context.args[at], name)) return length_m;
  }
  return refuse(context, "ERR unsupported unit provided. please use M, KM, FT, MI");
}

void reply_distance(ReplyWriter& reply, double distance) {
  reply.bulk(fmt::format("{:.4f}", distance));
}

void reply_place(ReplyWriter& reply, const Place& place) {
  reply.array(2);
  reply.double_(place.longitude);
  reply.double_(place.latitude);
}

// Describes the argument layout of a search command.
struct SearchForm {
  enum class Center : uint8_t { option, place, member };
  Center center = Center::option;
  size_t source = 0;       // the declared key that is searched
  bool stores = false;     // It always stores, in the first declared key.
  bool may_store = false;  // It accepts STORE and STOREDIST.
};

struct GeoSearch {
  GeoArea area;
  double unit_m = 1;  // The unit of distances in the reply.
  bool from_member = false, from_place = false, by_radius = false, by_box = false;

  bool with_distance = false, with_hash = false, with_place = false;
  enum class Order : uint8_t { none, nearest_first, farthest_first };
  Order order = Order::none;
  size_t count = 0;  // 0: all
  bool any = false;  // ANY: the first matches are returned, not the nearest.

  std::optional<size_t> stored_key;
  bool store_distance = false;
};

// Reads the arguments of a search one after the other. Each function returns false if it has
// written an error.
class GeoSearchParser {
 public:
  GeoSearchParser(CommandContext& context, const SearchForm& form, SortedSetRef& source)
      : context_(context), form_(form), source_(source) {}

  std::optional<GeoSearch> parse() {
    if (form_.stores) search_.stored_key = 0;
    at_ = form_.source + 2;
    if (!parse_fixed()) return std::nullopt;
    for (; at_ < context_.args.size(); ++at_) {
      if (!parse_option()) return std::nullopt;
    }
    if (!check()) return std::nullopt;
    // COUNT without ANY implies ASC.
    if (search_.count > 0 && !search_.any && search_.order == GeoSearch::Order::none) {
      search_.order = GeoSearch::Order::nearest_first;
    }
    return search_;
  }

 private:
  bool fail(std::string_view error) {
    context_.reply.error(error);
    return false;
  }
  // Whether the current argument is that option, followed by at least this many values.
  bool is(std::string_view name, size_t values = 0) const {
    return context_.args.size() - at_ > values && same_name(context_.args[at_], name);
  }

  // Parses the fixed arguments of GEORADIUS and GEORADIUSBYMEMBER.
  bool parse_fixed() {
    if (form_.center == SearchForm::Center::option) return true;
    if (form_.center == SearchForm::Center::place) {
      if (!parse_place()) return false;
    } else if (!source_.exists()) {
      at_ += 3;  // Redis does not validate the radius in this case.
      return true;
    } else if (!parse_member()) {
      return false;
    }
    return parse_radius();
  }

  // The next functions advance past the arguments that they parse.
  bool parse_place() {
    const auto place = place_argument(context_, at_);
    if (place) search_.area.center = *place;
    at_ += 2;
    return place.has_value();
  }
  bool parse_member() {
    const std::string_view member = context_.args[at_++];
    if (!source_.exists()) return true;  // the reply will be empty
    const auto score = source_.score(member);
    if (!score) return fail("ERR could not decode requested zset member");
    search_.area.center = place_of(*score);
    return true;
  }
  bool parse_radius() {
    const auto radius = score_argument(context_, at_, "ERR need numeric radius");
    if (!radius) return false;
    if (*radius < 0) return fail("ERR radius cannot be negative");
    return parse_unit(at_ + 1, GeoArea::Shape::circle, *radius, *radius);
  }
  bool parse_box() {
    const auto width = score_argument(context_, at_, "ERR need numeric width");
    if (!width) return false;
    const auto height = score_argument(context_, at_ + 1, "ERR need numeric height");
    if (!height) return false;
    if (*width < 0 || *height < 0) return fail("ERR height or width cannot be negative");
    return parse_unit(at_ + 2, GeoArea::Shape::box, *width / 2, *height / 2);
  }
  bool parse_polygon() {
    const auto count = integer_argument(context_, at_++, "ERR invalid number of vertices");
    if (!count) return false;
    if (*count < 3 || std::cmp_greater(*count, (context_.args.size() - at_) / 2)) {
      return fail("ERR GEOSEARCH BYPOLYGON must have at least 3 vertices");
    }
    std::vector<Place> vertices;
    for (; std::ssize(vertices) < *count; at_ += 2) {
      const auto place = place_argument(context_, at_);
      if (!place) return false;
      vertices.push_back(*place);
    }
    search_.area = GeoArea::polygon(std::move(vertices));
    return true;
  }
  bool parse_unit(size_t at, GeoArea::Shape shape, double half_width, double half_height) {
    const auto unit_m = unit_argument(context_, at);
    if (!unit_m) return false;
    at_ = at + 1;
    search_.unit_m = *unit_m;
    search_.area.shape = shape;
    search_.area.half_width_m = half_width * *unit_m;
    search_.area.half_height_m = half_height * *unit_m;
    return true;
  }

  // Leaves at_ on the last argument of the option.
  bool parse_option() {
    if (is("WITHDIST")) return search_.with_distance = true;
    if (is("WITHHASH")) return search_.with_hash = true;
    if (is("WITHCOORD")) return search_.with_place = true;
    if (is("ANY")) return search_.any = true;
    if (is("ASC") || is("DESC")) {
      search_.order =
          is("ASC") ? GeoSearch::Order::nearest_first : GeoSearch::Order::farthest_first;
      return true;
    }
    if (is("COUNT", 1)) return parse_count();
    if (form_.stores && is("STOREDIST")) return search_.store_distance = true;
    if (form_.may_store && (is("STORE", 1) || is("STOREDIST", 1))) return parse_stored_key();
    return form_.center == SearchForm::Center::option ? parse_area_option() : fail(kSyntaxError);
  }

  bool parse_count() {
    const auto count = integer_argument(context_, ++at_);
    if (!count) return false;
    if (*count <= 0) return fail("ERR COUNT must be > 0");
    search_.count = static_cast<size_t>(*count);
    return true;
  }

  // Parses STORE or STOREDIST. The last one counts, and only its key is a declared key.
  bool parse_stored_key() {
    search_.store_distance = is("STOREDIST");
    ++at_;
    if (context_.keys.size() < 2) return fail(kSyntaxError);
    search_.stored_key = 1;
    return true;
  }

  bool parse_area_option() {
    GeoSearch& search = search_;
    bool good = false;
    if (is("FROMMEMBER", 1) && !search.from_place) {
      search.from_member = true;
      ++at_;
      good = parse_member();
    } else if (is("FROMLONLAT", 2) && !search.from_member) {
      search.from_place = true;
      ++at_;
      good = parse_place();
    } else if (is("BYRADIUS", 2) && !search.by_box) {
      search.by_radius = true;
      ++at_;
      good = parse_radius();
    } else if (is("BYBOX", 3) && !search.by_radius) {
      search.by_box = true;
      ++at_;
      good = parse_box();
    } else if (is("BYPOLYGON", 2) && !search.from_member && !search.from_place &&
               !search.by_radius && !search.by_box) {
      // A polygon takes the place of all other options.
      search.from_member = search.from_place = search.by_radius = search.by_box = true;
      ++at_;
      good = parse_polygon();
    } else {
      return fail(kSyntaxError);
    }
    --at_;
    return good;
  }

  // Validates the combination of options.
  bool check() {
    const std::string name = form_.stores ? "GEOSEARCHSTORE" : "GEOSEARCH";
    if (search_.stored_key && (search_.with_distance || search_.with_hash || search_.with_place)) {
      return fail("ERR " + (form_.stores ? name : "STORE option in GEORADIUS") +
                  " is not compatible with WITHDIST, WITHHASH and WITHCOORD options");
    }
    const bool by_option = form_.center == SearchForm::Center::option;
    if (by_option && !search_.from_member && !search_.from_place) {
      return fail("ERR exactly one of FROMMEMBER or FROMLONLAT can be specified for " + name);
    }
    if (by_option && !search_.by_radius && !search_.by_box) {
      return fail("ERR exactly one of BYRADIUS and BYBOX can be specified for " + name);
    }
    if (search_.any && search_.count == 0) {
      return fail("ERR the ANY argument requires COUNT argument");
    }
    return true;
  }

  CommandContext& context_;
  const SearchForm& form_;
  SortedSetRef& source_;
  GeoSearch search_;
  size_t at_ = 0;
};

struct FoundPlace {
  std::string_view member;  // A view into the set.
  double score, distance_m;
};

std::vector<FoundPlace> found_places(const SortedSetRef& set, const GeoSearch& search) {
  std::vector<FoundPlace> found;
  if (!set.exists()) return found;
  const size_t most = search.any ? search.count : SIZE_MAX;
  for (const GeohashRange& range : search.area.ranges()) {
    const size_t rank = set.rank(object::score_order(static_cast<double>(range.first)));
    if (rank == set.size()) break;
    set.visit_from(rank, SortedSetRef::Way::forward, [&](std::string_view member, double score) {
      if (score >= static_cast<double>(range.end)) return false;
      const auto distance_m = search.area.distance_to(place_of(score));
      if (distance_m) found.push_back({member, score, *distance_m});
      return found.size() < most;
    });
    if (found.size() == most) break;
  }
  return found;
}

// Sorts the places, and drops those beyond COUNT.
void arrange(std::vector<FoundPlace>& found, const GeoSearch& search) {
  const size_t kept = search.count == 0 ? found.size() : std::min(search.count, found.size());
  const auto end = found.begin() + static_cast<ptrdiff_t>(kept);
  if (search.order != GeoSearch::Order::none) {
    const bool nearest_first = search.order == GeoSearch::Order::nearest_first;
    const auto before = [nearest_first](const FoundPlace& a, const FoundPlace& b) {
      if (a.distance_m == b.distance_m) return a.member < b.member;
      return (a.distance_m < b.distance_m) == nearest_first;
    };
    std::ranges::nth_element(found, end, before);
    std::sort(found.begin(), end, before);
  }
  found.erase(end, found.end());
}

void reply_found(CommandContext& context, const std::vector<FoundPlace>& found,
                 const GeoSearch& search) {
  ReplyWriter& reply = context.reply;
  const size_t more =
      (search.with_distance ? 1 : 0) + (search.with_hash ? 1 : 0) + (search.with_place ? 1 : 0);
  reply.array(found.size());
  for (const FoundPlace& place : found) {
    if (more > 0) reply.array(1 + more);
    reply.bulk(place.member);
    if (search.with_distance) reply_distance(reply, place.distance_m / search.unit_m);
    if (search.with_hash) reply.integer(static_cast<int64_t>(place.score));
    if (search.with_place) reply_place(reply, place_of(place.score));
  }
}

void search_places(CommandContext& context, const SearchForm& form) {
  auto source = read_as<SortedSetRef>(context, form.source);
  if (!source) return;
  const auto search = GeoSearchParser(context, form, *source).parse();
  if (!search) return;
  std::vector<FoundPlace> found = found_places(*source, *search);
  arrange(found, *search);
  if (!search->stored_key) return reply_found(context, found, *search);
  std::vector<std::pair<std::string, double>> members;
  members.reserve(found.size());
  for (const FoundPlace& place : found) {
    members.emplace_back(place.member,
                         search->store_distance ? place.distance_m / search->unit_m : place.score);
  }
  store_sorted_set(context, members, *search->stored_key);
}

// Calls write(place) for each member, or null() if it is not there.
template <class Write, class Null>
void reply_each_place(CommandContext& context, Write&& write, Null&& null) {
  auto set = read_as<SortedSetRef>(context);
  if (!set) return;
  context.reply.array(context.args.size() - 2);
  for (const std::string_view member : context.args.subspan(2)) {
    const auto score = set->score(member);
    if (score) {
      write(place_of(*score));
    } else {
      null();
    }
  }
}

void geoadd_command(CommandContext& context) {
  AddOptions options;
  options.take(context.args, AddOptions::Of::geoadd);
  const size_t rest = context.args.size() - options.end;
  if (rest == 0 || rest % 3 != 0 || (options.absent && options.present)) {
    return context.reply.error(kSyntaxError);
  }
  std::vector<std::pair<std::string_view, double>> members;
  members.reserve(rest / 3);
  for (size_t at = options.end; at < context.args.size(); at += 3) {
    const auto place = place_argument(context, at);
    if (!place) return;
    members.emplace_back(context.args[at + 2], static_cast<double>(geohash_of(*place)));
  }
  add_members(context, options, members);
}

void geodist_command(CommandContext& context) {
  const Args args = context.args;
  if (args.size() > 5) return context.reply.error(kSyntaxError);
  const auto unit_m = args.size() == 5 ? unit_argument(context, 4) : std::optional(1.0);
  if (!unit_m) return;
  auto set = read_as<SortedSetRef>(context);
  if (!set) return;
  const auto from = set->score(args[2]);
  const auto to = set->score(args[3]);
  if (!from || !to) return context.reply.null();
  reply_distance(context.reply, distance_m(place_of(*from), place_of(*to)) / *unit_m);
}

void geohash_command(CommandContext& context) {
  reply_each_place(
      context, [&](const Place& place) { context.reply.bulk(geohash_text(place)); },
      [&] { context.reply.null(); });
}

void geopos_command(CommandContext& context) {
  reply_each_place(
      context, [&](const Place& place) { reply_place(context.reply, place); },
      [&] { context.reply.null_array(); });
}

void geosearch_command(CommandContext& context) { search_places(context, {}); }
void geosearchstore_command(CommandContext& context) {
  search_places(context, {.source = 1, .stores = true});
}
void georadius_command(CommandContext& context) {
  search_places(context, {.center = SearchForm::Center::place, .may_store = true});
}
void georadius_ro_command(CommandContext& context) {
  search_places(context, {.center = SearchForm::Center::place});
}
void georadiusbymember_command(CommandContext& context) {
  search_places(context, {.center = SearchForm::Center::member, .may_store = true});
}
void georadiusbymember_ro_command(CommandContext& context) {
  search_places(context, {.center = SearchForm::Center::member});
}

// ---- the table's entries

// STORE and STOREDIST follow the center, the radius and its unit.
constexpr KeySpec stored_key(std::string_view keyword, int16_t start_from) {
  return {.flags = key_flag::kOw | key_flag::kUpdate,
          .begin = KeySpec::Begin::keyword,
          .keyword = keyword,
          .start_from = start_from,
          .first_option = start_from};
}

constexpr KeySpec kGeoradiusKeys[] = {{.flags = key_flag::kRo | key_flag::kAccess},
                                      stored_key("STORE", 6),
                                      stored_key("STOREDIST", 6)};

constexpr KeySpec kGeoradiusbymemberKeys[] = {{.flags = key_flag::kRo | key_flag::kAccess},
                                              stored_key("STORE", 5),
                                              stored_key("STOREDIST", 5)};

constexpr HistoryEntry kGeoaddHistory[] = {
    {"6.2.0", "`NX` only inserts, `XX` only updates, and `CH` also counts moved members."}};

constexpr HistoryEntry kGeoradiusHistory[] = {
    {"6.2.0", "With `ANY`, the search stops once it has `COUNT` matches."},
    {"7.0.0", "Units are case-insensitive."}};

constexpr HistoryEntry kUnitsHistory[] = {{"7.0.0", "Units are case-insensitive."}};

constexpr HistoryEntry kGeoradiusRoHistory[] = {
    {"6.2.0", "With `ANY`, the search stops once it has `COUNT` matches."}};

constexpr std::string_view kRadiusComplexity =
    "O(log(N)+C) for a key with N members, C of them in the geohash cells that cover the circle.";

constexpr std::string_view kSearchComplexity =
    "O(log(N)+C) for a key with N members, C of them in the geohash cells that cover the area.";

constexpr CommandSpec kGeoCommands[] = {
    CommandSpec("geoadd", -5, kWrite | kDenyOom, kKeyUpdated, &geoadd_command,
                "key condition<NX|XX>?@6.2.0 CH=change:pure-token?@6.2.0 data(longitude:double "
                "latitude:double member)*",
                "3.2.0", "O(M*log(N)) to write M positions to a key with N members.",
                "Stores named positions in a sorted set, with their geohashes as scores.",
                {.history = kGeoaddHistory}),
    CommandSpec("geodist", -4, kReadonly | kConstantTime | kNamesElement, kKeyRead,
                &geodist_command, "key member1 member2 unit<M|KM|FT|MI>?", "3.2.0", "O(1)",
                "Measures how far apart two stored positions are on the Earth's surface."),
    CommandSpec("geohash", -2, kReadonly | kConstantTime, kKeyRead, &geohash_command,
                "key member?*", "3.2.0", "O(1) lookups per member.",
                "Encodes the stored position of each given member as a textual geohash."),
    CommandSpec("geopos", -2, kReadonly | kConstantTime, kKeyRead, &geopos_command, "key member?*",
                "3.2.0", "O(1) lookups per member.",
                "Decodes the stored position of each given member into coordinates."),
    CommandSpec("georadius", -6, kWrite | kDenyOom, kGeoradiusKeys, &georadius_command,
                "key longitude:double latitude:double radius:double unit<M|KM|FT|MI> WITHCOORD? "
                "WITHDIST? WITHHASH? count-block(COUNT=count:integer ANY?@6.2.0)? order<ASC|DESC>? "
                "store<STORE=storekey:key/key|STOREDIST=storedistkey:key/key>?",
                "3.2.0", kRadiusComplexity,
                "Finds the positions in a circle around a point, and can save them to a key.",
                {.history = kGeoradiusHistory,
                 .doc_flags = doc_flag::kDeprecated,
                 .deprecated_since = "6.2.0",
                 .replaced_by = "`GEOSEARCH key FROMLONLAT ... BYRADIUS ...`, or `GEOSEARCHSTORE` "
                                "to save the result"}),
    CommandSpec("georadiusbymember", -5, kWrite | kDenyOom | kNamesElement, kGeoradiusbymemberKeys,
                &georadiusbymember_command,
                "key member radius:double unit<M|KM|FT|MI> WITHCOORD? WITHDIST? WITHHASH? "
                "count-block(COUNT=count:integer ANY?)? order<ASC|DESC>? "
                "store<STORE=storekey:key/key|STOREDIST=storedistkey:key/key>?",
                "3.2.0", kRadiusComplexity,
                "Finds the positions in a circle around a member, and can save them to a key.",
                {.history = kUnitsHistory,
                 .doc_flags = doc_flag::kDeprecated,
                 .deprecated_since = "6.2.0",
                 .replaced_by = "`GEOSEARCH key FROMMEMBER ... BYRADIUS ...`, or `GEOSEARCHSTORE` "
                                "to save the result"}),
    CommandSpec("georadiusbymember_ro", -5, kReadonly | kNamesElement, kKeyRead,
                &georadiusbymember_ro_command,
                "key member radius:double unit<M|KM|FT|MI> WITHCOORD? WITHDIST? WITHHASH? "
                "count-block(COUNT=count:integer ANY?)? order<ASC|DESC>?",
                "3.2.10", kRadiusComplexity,
                "Acts as GEORADIUSBYMEMBER without the options that write.",
                {.doc_flags = doc_flag::kDeprecated,
                 .deprecated_since = "6.2.0",
                 .replaced_by = "`GEOSEARCH key FROMMEMBER ... BYRADIUS ...`"}),
    CommandSpec(
        "georadius_ro", -6, kReadonly, kKeyRead, &georadius_ro_command,
        "key longitude:double latitude:double radius:double unit<M|KM|FT|MI> WITHCOORD? WITHDIST? "
        "WITHHASH? count-block(COUNT=count:integer ANY?@6.2.0)? order<ASC|DESC>?",
        "3.2.10", kRadiusComplexity, "Acts as GEORADIUS without the options that write.",
        {.history = kGeoradiusRoHistory,
         .doc_flags = doc_flag::kDeprecated,
         .deprecated_since = "6.2.0",
         .replaced_by = "`GEOSEARCH key FROMLONLAT ... BYRADIUS ...`"}),
    CommandSpec(
        "geosearch", -7, kReadonly, kKeyRead, &geosearch_command,
        "key from<FROMMEMBER=member|FROMLONLAT=fromlonlat(longitude:double latitude:double)>? "
        "by<circle(BYRADIUS=radius:double unit<M|KM|FT|MI>)|box(BYBOX=width:double height:double "
        "unit<M|KM|FT|MI>)|"
        "polygon(BYPOLYGON=num-vertices:integer vertices(longitude:double latitude:double)*)> "
        "order<ASC|DESC>? count-block(COUNT=count:integer ANY?)? WITHCOORD? "
        "WITHDIST? WITHHASH?",
        "6.2.0", kSearchComplexity,
        "Finds the stored positions that lie in a circle, rectangle or polygon.",
        {.history = kUnitsHistory}),
    CommandSpec(
        "geosearchstore", -8, kWrite | kDenyOom, kStoredFromKey, &geosearchstore_command,
        "destination:key source:key from<FROMMEMBER=member|FROMLONLAT=fromlonlat(longitude:double "
        "latitude:double)>? by<circle(BYRADIUS=radius:double "
        "unit<M|KM|FT|MI>)|box(BYBOX=width:double height:double unit<M|KM|FT|MI>)|"
        "polygon(BYPOLYGON=num-vertices:integer vertices(longitude:double latitude:double)*)> "
        "order<ASC|DESC>? count-block(COUNT=count:integer ANY?)? STOREDIST?",
        "6.2.0", kSearchComplexity,
        "Overwrites a key with the positions that GEOSEARCH would find.",
        {.history = kUnitsHistory}),
};

}  // namespace

ConstList<CommandSpec> geo_commands() { return kGeoCommands; }

}  // namespace quorate::redis
