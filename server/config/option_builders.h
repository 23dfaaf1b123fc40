// Functions that make the entries of an option table. `Member` is a pointer to a member of Config, or one of the three
// constants below.
#pragma once

#include <cstddef>
#include <type_traits>

#include "server/config/option.h"

namespace tessera::config {

// Stands for the member of options that have no effect. The log warns if one is set.
inline constexpr std::nullptr_t kIgnored = nullptr;
// Stands for the member of options that nobody needs: what they ask for is done in any case, or means nothing here.
struct AlwaysSo {};
inline constexpr AlwaysSo kAlwaysSo;
// Stands for the member of options whose one reader asks for their text.
struct ReadAsText {};
inline constexpr ReadAsText kReadAsText;

template <auto Member>
constexpr bool kIsMember = std::is_member_pointer_v<decltype(Member)>;

template <auto Member>
constexpr void BindNumber(Option& row) {
  row.always_so = std::is_same_v<std::remove_cv_t<decltype(Member)>, AlwaysSo>;
  row.read_as_text = std::is_same_v<std::remove_cv_t<decltype(Member)>, ReadAsText>;
  if constexpr (kIsMember<Member>) {
    row.get_number = [](const Config& config) { return static_cast<int64_t>(config.*Member); };
    row.set_number = [](Config& config, int64_t value) {
      config.*Member = static_cast<std::remove_reference_t<decltype(config.*Member)>>(value);
    };
  }
}

template <auto Member>
constexpr Option Bool(std::string_view name, std::string_view initial, int flags = 0, std::string_view alias = {}) {
  Option row{name, alias, Kind::kBool, static_cast<uint16_t>(flags), initial};
  BindNumber<Member>(row);
  return row;
}

template <auto Member>
constexpr Option Number(Kind kind, std::string_view name, std::string_view initial, int64_t min, uint64_t max,
                        int flags = 0, std::string_view alias = {}) {
  Option row{name, alias, kind, static_cast<uint16_t>(flags), initial};
  row.min = min;
  row.max = max;
  BindNumber<Member>(row);
  return row;
}

template <auto Member>
constexpr Option Int(std::string_view name, std::string_view initial, int64_t min, uint64_t max, int flags = 0,
                     std::string_view alias = {}) {
  return Number<Member>(Kind::kInteger, name, initial, min, max, flags, alias);
}

template <auto Member>
constexpr Option Memory(std::string_view name, std::string_view initial, int64_t min, uint64_t max, int flags = 0,
                        std::string_view alias = {}) {
  return Number<Member>(Kind::kMemory, name, initial, min, max, flags, alias);
}

// Further words that a Bool accepts. A word with a value above 1 is a third state.
constexpr Option WithSynonyms(Option row, std::span<const Choice> synonyms) {
  row.choices = synonyms;
  return row;
}

constexpr Option Clamped(Option row, int64_t min, int64_t max) {
  row.clamp_min = min;
  row.clamp_max = max;
  return row;
}

template <auto Member>
constexpr Option Enum(std::string_view name, std::string_view initial, std::span<const Choice> choices, int flags = 0) {
  Option row{name, {}, Kind::kEnum, static_cast<uint16_t>(flags), initial};
  row.choices = choices;
  BindNumber<Member>(row);
  return row;
}

template <auto Member>
constexpr Option FlagSet(std::string_view name, std::string_view initial, std::span<const Choice> choices,
                         std::string_view (*refuse)(int64_t)) {
  Option row{name, {}, Kind::kFlagSet, kMultiWord, initial};
  row.refuse_flags = refuse;
  row.choices = choices;
  BindNumber<Member>(row);
  return row;
}

template <auto Member>
constexpr Option String(std::string_view name, std::string_view initial, int flags = 0, std::string_view alias = {},
                        std::string_view (*refuse)(std::string_view) = nullptr) {
  Option row{name, alias, Kind::kString, static_cast<uint16_t>(flags), initial};
  row.refuse = refuse;
  row.read_as_text = std::is_same_v<std::remove_cv_t<decltype(Member)>, ReadAsText>;
  if constexpr (kIsMember<Member>) {
    row.get_text = [](const Config& config) -> const std::string& { return config.*Member; };
    row.set_text = [](Config& config, std::string_view value) { config.*Member = value; };
  }
  return row;
}

constexpr Option Special(std::string_view name, std::string_view initial, const SpecialKind& special, int flags = 0,
                         std::string_view alias = {}) {
  Option row{name, alias, Kind::kSpecial, static_cast<uint16_t>(flags), initial};
  row.special = &special;
  return row;
}

constexpr Option Heading(std::string_view title, Option first) {
  first.heading = title;
  return first;
}

}  // namespace tessera::config
