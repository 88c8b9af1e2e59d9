// These functions translate the actor handles in a context, delta or total to those of another
// ActorTable.
//
// `handle_of(ActorId) -> std::optional<ActorId>` returns the new handle, and must map distinct
// actors to distinct handles. A translation fails (nullopt or false) if it returns none, or if a
// baseline is malformed.
#pragma once

#include <algorithm>
#include <optional>

#include "quorate/object/baseline.h"
#include "quorate/object/object.h"

namespace quorate::object {

template <class HandleOf>
std::optional<CausalContext> translated(const CausalContext& context, HandleOf& handle_of) {
  CausalContext::Runs runs = context.runs();
  for (CausalContext::Run& run : runs) {
    const std::optional<ActorId> handle = handle_of(run.actor);
    if (!handle) return std::nullopt;
    run.actor = *handle;
  }
  std::ranges::sort(runs, {}, [](const auto& run) { return Dot{run.actor, run.first}; });
  std::optional<CausalContext> result(std::in_place);
  for (const CausalContext::Run& run : runs) result->add_run(run);
  return result;
}

template <class HandleOf>
bool translate_totals(const Totals& totals, HandleOf& handle_of, Totals& result) {
  for (const ActorTotal& item : totals.items()) {
    const std::optional<ActorId> handle = handle_of(item.dot.actor);
    if (!handle) return false;
    result.raise({Dot{*handle, item.dot.n}, item.total, item.since, item.fraction});
  }
  return true;
}

template <class HandleOf>
bool translate_version(Version& version, HandleOf& handle_of) {
  const std::optional<ActorId> handle = handle_of(version.dot.actor);
  if (!handle) return false;
  version.dot.actor = *handle;
  if (version.is_amendment()) {
    const std::optional<ActorId> original = handle_of(version.original.actor);
    if (!original) return false;
    version.original.actor = *original;
  }
  if (version.baseline.empty()) return true;
  const auto baseline = Baseline::decode(version.baseline.view());
  Baseline result;
  if (!baseline || !translate_totals(baseline->erased, handle_of, result.erased) ||
      !translate_totals(baseline->absorbed, handle_of, result.absorbed)) {
    return false;
  }
  version.baseline = result.encode();
  return true;
}

template <class HandleOf>
bool translate(Object& object, HandleOf& handle_of) {
  auto seen = translated(object.seen, handle_of);
  if (!seen) return false;
  object.seen = *std::move(seen);
  for (Element& element : object.elements) {
    for (Version& version : element.versions) {
      if (!translate_version(version, handle_of)) return false;
    }
    std::ranges::sort(element.versions, {}, &Version::dot);
  }
  return true;
}

template <class HandleOf>
bool translate(Delta& delta, HandleOf& handle_of) {
  auto dots = translated(delta.dots, handle_of);
  if (!dots || !translate(delta.change, handle_of)) return false;
  delta.dots = *std::move(dots);
  return true;
}

}  // namespace quorate::object
