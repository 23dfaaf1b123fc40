#include "server/rows/command_table.h"

#include <algorithm>
#include <cassert>
#include <cstdlib>
#include <memory>
#include <utility>

#include "protocol/number.h"

namespace tessera {
namespace {

using Argv = std::span<const std::string_view>;

}  // namespace

size_t CommandTable::PlaceOf(std::string_view name) const {
  constexpr uint64_t kSpread = 0x9e3779b97f4a7c15;
  const uint64_t ends = protocol::LowerEnds(name);
  const auto is_other = [&](const Name& known) {
    return known.ends != ends || known.text.size() != name.size() ||
           (name.size() > sizeof ends && !SameName(known.text, name));
  };
  const size_t mask = names_.size() - 1;
  size_t at = ((ends + name.size()) * kSpread) >> 44 & mask;
  while (names_[at].row != nullptr && is_other(names_[at])) at = (at + 1) & mask;
  return at;
}

void CommandTable::AddName(Name name) {
  if (4 * ++name_count_ > names_.size())
    for (const Name& known : std::exchange(names_, std::vector<Name>(2 * names_.size())))
      if (known.row != nullptr) names_[PlaceOf(known.text)] = known;
  names_[PlaceOf(name.text)] = name;
}

void CommandTable::RemoveName(std::string_view name) {
  --name_count_;
  for (const Name& known : std::exchange(names_, std::vector<Name>(names_.size())))
    if (known.row != nullptr && !SameName(known.text, name)) names_[PlaceOf(known.text)] = known;
}

void CommandTable::Add(const CommandRow& row) {
  rows_.push_back(&row);
  AddName({row.name, &row});
  for (const CommandRow& sub : row.subcommands) parents_.emplace(&sub, &row);
}

void CommandTable::AddOfModule(const CommandRow& row, std::string_view module, std::string_view category) {
  Add(row);
  if (!category.empty() && AclCategoryByName(categories_, category) == 0)
    categories_.push_back({categories_.back().bit << 1, category});
  assert(categories_.back().bit != 0);
  const OfModule of_module = {module, AclCategoryByName(categories_, category)};
  of_modules_.emplace(&row, of_module);
  for (const CommandRow& sub : row.subcommands) of_modules_.emplace(&sub, of_module);
}

std::string_view CommandTable::ModuleOf(const CommandRow& row) const {
  const auto found = of_modules_.find(&row);
  return found == of_modules_.end() ? std::string_view() : found->second.module;
}

uint32_t CommandTable::CategoriesOf(const CommandRow& row) const {
  const auto found = of_modules_.find(&row);
  return AclCategories(row) | (found == of_modules_.end() ? 0 : found->second.category);
}

uint32_t CommandTable::AllCategoriesOf(const CommandRow& row) const {
  return CategoriesOf(row) | (IsSentByNodes(row, FullName(row)) ? uint32_t{kAclNode} : 0);
}

CommandTable::Result CommandTable::FindInLog(std::span<const std::string_view> argv) const {
  const Result result = Find(argv);
  if (result.found != Found::kUnknown) return result;
  const auto row =
      std::ranges::find_if(renamed_commands_, [&](const CommandRow* one) { return SameName(one->name, argv[0]); });
  return row == renamed_commands_.end() ? result : FindUnder(*row, argv);
}

// Long names and subcommands are in other functions, so that this one needs few registers.
[[gnu::flatten]] CommandTable::Result CommandTable::Find(std::span<const std::string_view> argv) const {
  const std::string_view name = argv[0];
  if (name.size() > sizeof(Name::ends)) return FindLongName(argv);
  const CommandRow* row = FindTop(name);
  if (row != nullptr && row->subcommands.empty()) return {Found::kYes, row, nullptr};
  return FindUnder(row, argv);
}

[[gnu::flatten, gnu::noinline]] CommandTable::Result CommandTable::FindLongName(Argv argv) const {
  return FindUnder(FindTop(argv[0]), argv);
}

[[gnu::noinline]] CommandTable::Result CommandTable::FindUnder(const CommandRow* row, Argv argv) {
  if (row == nullptr) return {Found::kUnknown, nullptr, nullptr};
  if (row->subcommands.empty() || argv.size() < 2) return {Found::kYes, row, nullptr};
  for (const CommandRow& sub : row->subcommands)
    if (SameName(sub.name, argv[1])) return {Found::kYes, &sub, row};
  return {Found::kUnknownSubcommand, nullptr, row};
}

bool CommandTable::Rename(std::string_view from, std::string_view to) {
  const CommandRow* row = FindTop(from);
  if (row == nullptr || (!to.empty() && FindTop(to) != nullptr)) return false;
  RemoveName(from);
  renamed_commands_.push_back(row);
  if (!to.empty()) AddName({*renamed_.emplace_back(std::make_unique<std::string>(to)), row});
  return true;
}

[[gnu::noinline]] std::string CommandTable::FullName(const CommandRow& row) const {
  const CommandRow* parent = ParentOf(row);
  return parent == nullptr ? std::string(row.name) : std::string(parent->name) + "|" + std::string(row.name);
}

std::string CommandTable::ArityError(const CommandRow& row) const {
  return "ERR wrong number of arguments for '" + FullName(row) + "' command";
}

const CommandRow* CommandTable::ParentOf(const CommandRow& row) const {
  auto it = parents_.find(&row);
  return it == parents_.end() ? nullptr : it->second;
}

namespace {

// As atoi reads it, to the last overflow.
int LeadingDigits(std::string_view text) {
  return static_cast<int>(std::strtol(std::string(text).c_str(), nullptr, 10));
}

// The keys of `spec`, whose count stands at `at`.
bool AddCountedKeys(const KeySpec& spec, Argv argv, int at, int64_t count, uint16_t flags,
                    std::vector<KeyPosition>& keys) {
  const int first = at - spec.keynum_index + spec.first_key;
  if (count < 1 || count > (static_cast<int>(argv.size()) - first + spec.step - 1) / spec.step) return false;
  for (int i = 0; i < count; ++i) keys.push_back({first + i * spec.step, flags});
  return true;
}

// The keys of all specifications, in their order.
bool AddSpecifiedKeys(const CommandRow& row, Argv argv, std::vector<KeyPosition>& keys) {
  const int argc = static_cast<int>(argv.size());
  for (const KeySpec& spec : row.keys) {
    if (spec.begin == KeySpec::Begin::kUnknown || spec.find == KeySpec::Find::kUnknown) continue;
    int first = spec.index;
    if (spec.begin == KeySpec::Begin::kKeyword) {
      const int step = spec.index < 0 ? -1 : 1;
      int i = spec.index < 0 ? argc + spec.index : spec.index;
      while (i >= 1 && i < argc && !CommandTable::SameName(argv[i], spec.keyword)) i += step;
      if (i < 1 || i + 1 >= argc) continue;
      first = i + 1;
    }
    if (spec.find == KeySpec::Find::kKeyNum) {
      const int at = first + spec.keynum_index;
      if (at >= argc) return false;
      const auto count = protocol::ParseInt64(argv[at]);
      if (!count || !AddCountedKeys(spec, argv, at, *count, spec.flags, keys)) return false;
      continue;
    }
    int last = argc + spec.last_key;
    if (spec.last_key >= 0)
      last = first + spec.last_key;
    else if (spec.limit > 1)
      last = first + (argc - first) / spec.limit + spec.last_key;
    for (int i = first; i <= last; i += spec.step) {
      if (i >= argc) return false;
      keys.push_back({i, spec.flags});
    }
  }
  return true;
}

bool OrNone(bool well_formed, std::vector<KeyPosition>& keys) {
  if (!well_formed) keys.clear();
  return well_formed;
}

}  // namespace

bool FindRoutedKeys(const CommandRow& row, Argv argv, std::vector<KeyPosition>& keys) {
  keys.clear();
  if (row.find_keys != nullptr) return OrNone(row.find_keys(argv, keys), keys);
  const auto counted = std::ranges::find(row.keys, KeySpec::Find::kKeyNum, &KeySpec::find);
  if (counted == row.keys.end()) return OrNone(AddSpecifiedKeys(row, argv, keys), keys);
  const int at = counted->index + counted->keynum_index;
  if (at >= static_cast<int>(argv.size())) return false;
  const int count = LeadingDigits(argv[at]);
  // CMS.MERGE and TDIGEST.MERGE look at their target before they refuse a wrong count.
  const bool uses_target_first = row.group == Group::kModule && row.keys.size() > 1;
  if (!AddCountedKeys(*counted, argv, at, count, counted->flags, keys) && !uses_target_first) return false;
  for (const KeySpec& spec : row.keys)
    if (&spec != &*counted) keys.push_back({spec.index, spec.flags});
  return true;
}

bool FindKeys(const CommandRow& row, Argv argv, std::vector<KeyPosition>& keys) {
  // A specification takes the first word that looks like its keyword. The command may use another one.
  if (row.find_keys != nullptr && FindRoutedKeys(row, argv, keys)) return true;
  constexpr uint16_t kUnreliable = kKeyIncomplete | kKeyVariableFlags;
  const bool reliable = std::ranges::none_of(row.keys, [](const KeySpec& spec) {
    return (spec.flags & kUnreliable) != 0 || spec.find == KeySpec::Find::kUnknown;
  });
  keys.clear();
  if (reliable && AddSpecifiedKeys(row, argv, keys)) return true;
  const bool is_well_formed = FindRoutedKeys(row, argv, keys);
  // As in Redis, the keys have no flags if their count is not a plain number.
  if (row.find_keys == nullptr && std::ranges::count(row.keys, KeySpec::Find::kKeyNum, &KeySpec::find) != 0)
    for (KeyPosition& key : keys) key.flags = 0;
  return is_well_formed;
}

}  // namespace tessera
