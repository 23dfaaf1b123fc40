#include "server/status/activity.h"

#include <fmt/format.h>

#include <type_traits>

#include "cluster/base/text.h"
#include "server/base/percent_encoding.h"

namespace tessera::status {
namespace {

std::string FieldNameOf(std::string_view name) {
  std::string field = fmt::format("activity_{}", name);
  std::ranges::replace(field, '-', '_');
  return field;
}

std::string SeriesNameOf(size_t measure) { return fmt::format("activity_history_{}", LastHour::kNames[measure]); }

std::string Encoded(int64_t number) { return std::to_string(number); }
std::string Encoded(const std::string& text) { return PercentEncoded(text); }

void ReadField(const Fields& fields, std::string_view name, int64_t& number) {
  if (fields.Has(name)) number = Plausible(fields.Number(name));
}
void ReadField(const Fields& fields, std::string_view name, std::string& text) {
  text = PercentDecoded(fields.Text(name));
}

template <typename Item>
void ReadField(const Fields& fields, const std::string& name, std::vector<Item>& items) {
  constexpr size_t kItemsMax = 1000;
  for (std::string line;
       items.size() < kItemsMax && !(line = fields.Text(name + std::to_string(items.size()))).empty();) {
    const Fields item = Fields::OfValue(line);
    Item::ForEachField(items.emplace_back(),
                       [&item](std::string_view part, auto& value) { ReadField(item, part, value); });
  }
}

void AppendField(const std::string& name, const auto& value, std::string& out) {
  out += name + ":" + Encoded(value) + "\r\n";
}

template <typename Item>
void AppendField(const std::string& name, const std::vector<Item>& items, std::string& out) {
  for (size_t i = 0; i < items.size(); ++i) {
    out += name + std::to_string(i) + ":";
    Item::ForEachField(items[i], [&out](std::string_view part, const auto& value) {
      out.append(part).append("=").append(Encoded(value)).append(",");
    });
    out.pop_back();
    out += "\r\n";
  }
}

}  // namespace

std::string NodeActivity::Encode() const {
  std::string out = "# Activity\r\n";
  ForEachField(*this, [&out](std::string_view name, const auto& value) { AppendField(FieldNameOf(name), value, out); });
  AppendField(FieldNameOf("history_last_step"), history.last_s, out);
  for (size_t measure = 0; measure < LastHour::kMeasureCount; ++measure) {
    out += SeriesNameOf(measure) + ":";
    for (const LastHour::Step& step : history.steps) out.append(fmt::format_int(step[measure]).c_str()).append(" ");
    out += "\r\n";
  }
  return out;
}

std::optional<NodeActivity> NodeActivity::Decode(const Fields& fields) {
  if (!fields.HasSection("Activity")) return std::nullopt;
  NodeActivity activity;
  ForEachField(activity,
               [&fields](std::string_view name, auto& value) { ReadField(fields, FieldNameOf(name), value); });
  ReadField(fields, FieldNameOf("history_last_step"), activity.history.last_s);
  std::vector<LastHour::Step>& steps = activity.history.steps;
  for (size_t measure = 0; measure < LastHour::kMeasureCount; ++measure) {
    const std::string series = fields.Text(SeriesNameOf(measure));
    const std::vector<std::string_view> values = cluster::Split(series, ' ', true);
    if (measure == 0) steps.resize(std::min(values.size(), LastHour::kStepsMax));
    for (size_t i = 0; i < std::min(values.size(), steps.size()); ++i)
      if (int64_t value = 0; cluster::ParseNumber(values[i], value)) steps[i][measure] = Plausible(value);
  }
  return activity;
}

}  // namespace tessera::status
