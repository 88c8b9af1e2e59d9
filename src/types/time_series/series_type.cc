#include "types/time_series/series_type.h"

#include "types/module_type.h"
#include "types/time_series/series_ref.h"

namespace quorate::redis {
namespace {

using series::SeriesRef;

constexpr ModuleInfo kTimeSeriesModule{"timeseries", 8'08'00};

constexpr CommandFamily kSeriesFamilies[] = {
    {{.name = "timeseries"}, acl_category::kTimeSeries, series::series_commands},
    {{.name = "timeseries"}, acl_category::kTimeSeries, series::label_commands},
    {{.name = "dynamo"}, acl_category::kDangerous, series::link_commands},
};

// Moving samples into chunks changes nothing that a client sees.
std::string_view series_merge_event(coordinator::KeySpace& /*space*/,
                                    const coordinator::KeyRef& /*key*/, std::string_view id,
                                    bool removed) {
  if (id == SeriesRef::kDeletionId) return "ts.del";
  if (id.size() == 1 || id == SeriesRef::kLabelsId) return "ts.alter";
  if (id.empty()) return "ts.add";
  const auto chunk = series::Chunk::named(id.substr(1));
  return chunk && chunk->is_loose() && !removed ? "ts.add" : "";
}

}  // namespace

constinit const TypeOps kTimeSeriesType{
    .tag = SeriesRef::kType,
    .name = "TSDB-TYPE",
    .module = &kTimeSeriesModule,
    .event_class = 'd',
    .merge_event = series_merge_event,
    .commands = kSeriesFamilies,
    .blocking = BlockingKind::none,
    .ordered = false,
    .object_encoding = module_object_encoding,
    .watch_version = version_of_whole_key,
    .rdb = series::kSeriesRdb,
    .replica = series::kSeriesReplica,
    .import = series::kSeriesImport,
};

}  // namespace quorate::redis
