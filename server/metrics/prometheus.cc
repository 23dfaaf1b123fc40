#include "server/metrics/prometheus.h"

#include <fmt/format.h>

#include <set>
#include <string>

#include "server/metrics/metrics.h"
#include "server/records/log_format.h"
#include "server/values/types.h"

namespace tessera {
namespace {

constexpr std::string_view kPrefix = "redis_";

// Backslashes, line ends and quotes are escaped, as the format has it for values of labels. It wants UTF-8: a single
// other byte would cost the reader the whole page.
std::string Escaped(std::string_view text) {
  std::string out;
  while (!text.empty()) {
    const char c = text.front();
    const size_t length = log::Utf8Length(text);
    if (length == 0) {
      out += log::kReplacement;
    } else if (c == '\n') {
      out += "\\n";
    } else {
      if (c == '\\' || c == '"') out += '\\';
      out += text.substr(0, length);
    }
    text.remove_prefix(length == 0 ? 1 : length);
  }
  return out;
}

void AppendHead(std::string_view name, std::string_view type, std::string_view help, std::string& out) {
  out += fmt::format("# HELP {0}{1} {2}\n# TYPE {0}{1} {3}\n", kPrefix, name, help, type);
}

std::string SeriesName(std::string_view name, std::string_view suffix, const Labels& labels) {
  std::string series = fmt::format("{}{}{}", kPrefix, name, suffix);
  char separator = '{';
  for (const Label& label : labels) {
    series += fmt::format("{}{}=\"{}\"", separator, label.name, Escaped(label.value));
    separator = ',';
  }
  if (!labels.empty()) series += '}';
  return series;
}

struct NumberText {
  double scale;
  std::string operator()(std::monostate) const { return {}; }
  std::string operator()(const std::string&) const { return {}; }
  std::string operator()(Decimal number) const { return fmt::format("{}", number.value * scale); }
  std::string operator()(Status status) const { return status.good ? "1" : "0"; }
  // Whole numbers stay whole: those beyond 2^53 have no place in a double.
  std::string operator()(int64_t number) const { return scale == 1 ? fmt::format("{}", number) : Scaled(number); }
  std::string operator()(uint64_t number) const { return scale == 1 ? fmt::format("{}", number) : Scaled(number); }

 private:
  template <typename Integer>
  std::string Scaled(Integer number) const {
    return fmt::format("{}", static_cast<double>(number) * scale);
  }
};

void AppendRows(const MetricSources& sources, std::span<const MetricRow> rows, std::string& out) {
  for (const MetricRow& row : rows) {
    const Exported& exported = row.exported;
    if (exported.name.empty()) continue;
    const std::string number = std::visit(NumberText{exported.scale}, row.get(sources));
    if (number.empty()) continue;  // does not apply now
    AppendHead(exported.name, row.kind == MetricKind::kCounter ? "counter" : "gauge", exported.help, out);
    const Labels labels = exported.labels == nullptr ? Labels() : exported.labels(sources);
    out += fmt::format("{} {}\n", SeriesName(exported.name, {}, labels), number);
  }
}

void AppendSeries(const MetricSources& sources, std::span<const SeriesRow> series, std::string& out) {
  for (const SeriesRow& row : series) {
    std::set<std::string> told;  // a series that comes twice costs the reader the whole page
    row.samples(sources, [&](const Sample& sample) {
      if (told.empty()) AppendHead(row.name, row.type, row.help, out);
      const auto [series, is_new] = told.insert(SeriesName(row.name, sample.suffix, sample.labels));
      if (is_new) out += fmt::format("{} {}\n", *series, sample.value);
    });
  }
}

}  // namespace

std::string RenderPrometheus(const Services& services, Now now) {
  const MetricSources sources(services, now);
  std::string out;
  out.reserve(size_t{32} << 10);
  for (const MetricSection& section : MetricSections()) {
    AppendRows(sources, section.rows, out);
    AppendSeries(sources, section.series, out);
    AppendRows(sources, section.rows_after, out);
  }
  for (const TypeDescriptor* type : services.types.list()) {
    for (const TypeMetric& metric : type->metrics) {
      AppendHead(metric.exported, "gauge", metric.help, out);
      out += fmt::format("{}{} {}\n", kPrefix, metric.exported, metric.get(services));
    }
  }
  return out;
}

}  // namespace tessera
