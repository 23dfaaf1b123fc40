#include "server/tools/restore/split_rules.h"

#include <fmt/format.h>

#include "protocol/split_args.h"
#include "server/status/units.h"
#include "server/types/time_series/series.h"

namespace tessera::tools {
namespace {

using time_series::Series;

bool IsSeries(const store::Object* object) {
  return object != nullptr && object->type_name() == time_series::kType.name;
}

bool InDifferentSlots(const cluster::HashPrefixes& prefixes, std::string_view a, std::string_view b) {
  return prefixes.SlotOf(a) != prefixes.SlotOf(b);
}

}  // namespace

void SplitRules::Add(const cluster::HashPrefixes& prefixes, const persistence::RdbRecord& record,
                     const store::Object* object) {
  if (!IsSeries(object)) return;
  const auto& series = static_cast<const Series&>(*object);
  const std::string_view key = record.entry.key;
  for (const time_series::Rule& rule : series.rules)
    if (InDifferentSlots(prefixes, key, rule.destination))
      named_by_sources_.emplace(record.database, key, rule.destination);
  if (series.source && (!series.has_known_source() || InDifferentSlots(prefixes, *series.source, key)))
    named_by_destinations_.emplace(record.database, *series.source, key);
}

std::string SplitRules::Objection() const {
  constexpr uint64_t kRulesNamed = 100;
  uint64_t count = 0;
  std::string names;
  for (const Link& link : named_by_sources_) {
    const Link without_source{std::get<0>(link), "", std::get<2>(link)};
    const bool is_linked = named_by_destinations_.contains(link) || named_by_destinations_.contains(without_source);
    if (!is_linked || ++count > kRulesNamed) continue;
    names += fmt::format("\n  {} -> {}", protocol::Quoted(std::get<1>(link)), protocol::Quoted(std::get<2>(link)));
  }
  if (count == 0) return {};
  if (count > kRulesNamed) names += fmt::format("\n  and {} more", status::CountText(count - kRulesNamed));
  return fmt::format(
      "a cluster cannot keep {} between keys in different slots. Restore into a single server, RENAME the keys so that "
      "they share a hash tag, and back that server up. With --accept-risks, the series are restored without these "
      "rules:{}",
      status::Counted(count, "compaction rule"), names);
}

bool SplitRules::AreIn(const cluster::HashPrefixes& prefixes, const persistence::RdbRecord& record,
                       const store::Object* object) {
  if (!IsSeries(object)) return false;
  const auto& series = static_cast<const Series&>(*object);
  const auto is_split = [&](std::string_view other) { return InDifferentSlots(prefixes, record.entry.key, other); };
  return std::ranges::any_of(series.rules, is_split, &time_series::Rule::destination) ||
         (series.has_known_source() && is_split(*series.source));
}

void SplitRules::RemoveFrom(const cluster::HashPrefixes& prefixes, const persistence::RdbRecord& record,
                            store::Object* object) {
  if (!IsSeries(object)) return;
  auto& series = static_cast<Series&>(*object);
  const std::string_view key = record.entry.key;
  std::erase_if(series.rules,
                [&](const time_series::Rule& rule) { return InDifferentSlots(prefixes, key, rule.destination); });
  if (series.has_known_source() && InDifferentSlots(prefixes, *series.source, key)) series.source.reset();
}

}  // namespace tessera::tools
