#include "server/search/engine/aggregate/collect.h"

#include <algorithm>
#include <map>

#include <utility>
#include "server/search/engine/aggregate/stages.h"
#include "server/search/engine/aggregate/steps.h"
#include "server/search/engine/counted.h"

namespace tessera::search::aggregate {
namespace {

struct CollectOptions {
  std::vector<NamedColumn> fields;
  std::vector<size_t> key_columns;  // of SORTBY
  std::vector<SortColumn> order;    // by position in `key_columns`
  bool distinct = false;
  uint64_t offset = 0, count = 0;
};

class CollectedRows final : public Accumulator {
 public:
  explicit CollectedRows(std::shared_ptr<const CollectOptions> options)
      : options_(std::move(options)), kept_(Before{&options_->order}) {}

  size_t Add(const Row& row) override {
    Row key;
    for (const size_t column : options_->key_columns) key.push_back(row[column]);
    const uint64_t needed = options_->offset + options_->count;
    if (kept_.size() == needed && !kept_.key_comp()(key, kept_.rbegin()->first)) return 0;
    Entry entry = {.fields = Project(row)};
    if (options_->distinct) entry.fields.AppendIdentity(entry.identity);
    if (const auto twin = places_.find(entry.identity); twin != places_.end()) {
      if (!kept_.key_comp()(key, twin->second->first)) return 0;
      Erase(twin->second);
    }
    const auto place = kept_.emplace(std::move(key), std::move(entry));
    bytes_ += BytesOf(*place);
    if (options_->distinct) places_.emplace(place->second.identity, place);
    if (kept_.size() > needed) Erase(std::prev(kept_.end()));
    const size_t before = std::exchange(peak_bytes_, std::max(peak_bytes_, bytes_));
    return peak_bytes_ - before;
  }

  Value Finish() override {
    std::vector<Value> maps;
    uint64_t position = 0;
    for (auto& [key, entry] : kept_)
      if (position++ >= options_->offset) maps.push_back(std::move(entry.fields));
    return Value::List(std::move(maps));
  }

 private:
  struct Entry {
    Value fields;
    std::string identity = {};  // with DISTINCT
  };
  struct Before {
    bool operator()(const Row& a, const Row& b) const { return SortsBefore(a, b, *order); }
    const std::vector<SortColumn>* order;
  };
  using Kept = std::multimap<Row, Entry, Before>;

  static size_t BytesOf(const Kept::value_type& kept) {
    return MemoryBytesOf(kept.first) + sizeof(Entry) + kept.second.fields.MemoryBytes() + kept.second.identity.size();
  }

  void Erase(Kept::iterator place) {
    bytes_ -= BytesOf(*place);
    places_.erase(place->second.identity);
    kept_.erase(place);
  }

  Value Project(const Row& row) const {
    std::vector<Value> map;
    for (const NamedColumn& field : options_->fields) {
      const Value& value = row[field.column];
      if (value.is(Value::Kind::kMissing)) continue;
      if (!field.name.empty() || value.items == nullptr) {
        map.insert(map.end(), {Value::String(field.name), value});
        continue;
      }
      const std::vector<Value>& all = *value.items;
      for (size_t i = 0; i + 1 < all.size(); i += 2)
        if (std::ranges::count(options_->fields, all[i].text, &NamedColumn::name) == 0)
          map.insert(map.end(), {all[i], all[i + 1]});
    }
    return Value::Map(std::move(map));
  }

  const std::shared_ptr<const CollectOptions> options_;
  Kept kept_;
  std::map<std::string_view, Kept::iterator> places_;  // by identity
  size_t bytes_ = 0, peak_bytes_ = 0;
};

}  // namespace

Reducer ParseCollect(std::span<const std::string> arguments, const std::function<size_t(std::string_view)>& column,
                     const std::function<std::vector<NamedColumn>()>& all_columns, std::string& error) {
  const std::vector<std::string_view> words(arguments.begin(), arguments.end());
  protocol::ArgReader args(words, 0);
  const auto options = std::make_shared<CollectOptions>();
  std::vector<std::string> names;
  while (args.HasNext()) {
    if (args.Check("FIELDS")) {
      names = args.Check("*") ? std::vector<std::string>{"*"} : ReadCounted(args, "FIELDS");
    } else if (args.Check("DISTINCT")) {
      options->distinct = true;
    } else if (args.Check("SORTBY")) {
      for (const Step::Property& by : ReadSortOrder(args)) {
        const size_t from = column(by.name);
        if (std::ranges::count(options->key_columns, from) != 0) continue;
        options->order.push_back({options->key_columns.size(), by.descending});
        options->key_columns.push_back(from);
      }
    } else if (args.Check("LIMIT")) {
      options->offset = ReadCount(args, "LIMIT");
      options->count = ReadCount(args, "LIMIT", 1);
    } else {
      args.Fail(BadArguments("COLLECT", "Unknown argument `" + std::string(args.Peek()) + "`"));
    }
  }
  if (names.empty()) args.Fail(BadArguments("COLLECT", "FIELDS is required"));
  if (options->count == 0) options->count = options->order.empty() ? INT64_MAX : kSortedRowsByDefault;
  for (const std::string& name : names) {
    if (name == "*" && names.size() == 1)
      options->fields = all_columns();
    else if (const size_t from = column(name); std::ranges::count(options->fields, from, &NamedColumn::column) == 0)
      options->fields.push_back({name.substr(name.starts_with('@') ? 1 : 0), from});
  }
  if (error.empty()) error = args.error();
  return [options] { return std::make_unique<CollectedRows>(options); };
}

}  // namespace tessera::search::aggregate
