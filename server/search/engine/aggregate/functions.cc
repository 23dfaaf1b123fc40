#include "server/search/engine/aggregate/functions.h"

#include <algorithm>
#include <cmath>
#include <cstring>
#include <ctime>
#include <utility>

#include "protocol/args.h"
#include "protocol/ascii.h"
#include "server/base/sphere.h"

namespace tessera::search::aggregate {
namespace {

using Arguments = std::span<const Value>;

constexpr size_t kFormattedBytesMax = size_t{16} << 20;
constexpr size_t kSplitPartsMax = 1024;
constexpr int64_t kSecondsPerDay = 86400;

double NumberOrNan(const Value& value) { return value.ToNumber().value_or(NAN); }

Value Count(size_t count) { return Value::Number(static_cast<double>(count)); }

// ---- strings

Value ShiftLetters(const Value& value, char from, char to) {
  if (!value.is(Value::Kind::kString)) return Value::Null();
  std::string text = value.text;
  for (char& c : text)
    if (c >= from && c < from + 26) c = static_cast<char>(c - from + to);
  return Value::String(std::move(text));
}

Value Contains(Arguments in, std::string& /*error*/) {
  const std::string &text = in[0].text, &part = in[1].text;
  if (part.empty()) return Count(text.size() + 1);
  // Knuth-Morris-Pratt, because overlapping matches would make repeated searches quadratic.
  if (part.size() > text.size()) return Count(0);
  std::vector<uint32_t> border(part.size());
  const auto advance = [&](size_t matched, char c) {
    while (matched > 0 && (matched == part.size() || part[matched] != c)) matched = border[matched - 1];
    return matched + (part[matched] == c ? 1 : 0);
  };
  for (size_t i = 1; i < part.size(); ++i) border[i] = static_cast<uint32_t>(advance(border[i - 1], part[i]));
  size_t count = 0, matched = 0;
  for (const char c : text) {
    matched = advance(matched, c);
    if (matched == part.size()) ++count;
  }
  return Count(count);
}

// A negative offset counts from the end. A negative count leaves out that many bytes at the end.
Value Substring(Arguments in, std::string& /*error*/) {
  const auto size = static_cast<double>(in[0].text.size());
  double offset = std::trunc(in[1].number), count = std::trunc(in[2].number);
  if (offset < 0) offset += size;
  if (count < 0) count += size - offset;
  if (!(offset >= 0 && offset < size && count > 0)) return Value::String("");
  return Value::String(in[0].text.substr(static_cast<size_t>(offset), static_cast<size_t>(std::min(count, size))));
}

Value Format(Arguments in, std::string& error) {
  const std::string& format = in[0].text;
  std::string out;
  size_t next = 1;
  for (size_t i = 0; i < format.size() && error.empty(); ++i) {
    if (format[i] != '%') {
      out += format[i];
    } else if (++i == format.size()) {
      error = "Bad format string!";
    } else if (format[i] == '%') {
      out += '%';
    } else if (format[i] != 's') {
      error = "Unknown format specifier passed";
    } else if (next == in.size()) {
      error = "Not enough arguments for format";
    } else {
      const Value& value = in[next++];
      out += value.absent() ? "(null)" : value.ToText();
      if (out.size() > kFormattedBytesMax) error = "The result of format() is too long";
    }
  }
  return Value::String(std::move(out));
}

// Each byte once, so that a search for them takes a bounded time for each byte of a text.
std::string DistinctBytes(std::string_view bytes) {
  std::string distinct;
  for (const char byte : bytes)
    if (distinct.find(byte) == std::string::npos) distinct += byte;
  return distinct;
}

Value Split(Arguments in, std::string& /*error*/) {
  const std::string separators = in.size() > 1 ? DistinctBytes(in[1].text) : ",";
  const std::string strip = in.size() > 2 ? DistinctBytes(in[2].text) : " ";
  std::vector<Value> parts;
  for (std::string_view rest = in[0].text; !rest.empty() && parts.size() < kSplitPartsMax;) {
    const std::string_view part = rest.substr(0, rest.find_first_of(separators));
    rest.remove_prefix(std::min(rest.size(), part.size() + 1));
    if (const std::string_view stripped = protocol::Trimmed(part, strip); !stripped.empty())
      parts.push_back(Value::String(std::string(stripped)));
  }
  return Value::List(std::move(parts));
}

Value ToNumber(Arguments in, std::string& error) {
  const std::optional<double> number = in[0].ToNumber();
  if (!number) error = "to_number: cannot convert string '" + in[0].text.substr(0, 100) + "'";
  return Value::Number(number.value_or(0));
}

// The parser appends the terms to the optional limit.
Value MatchedTerms(Arguments in, std::string& /*error*/) {
  const Value& terms = in.back();
  const double limit = NumberOrNan(in[0]);
  if (terms.items == nullptr || !(limit >= 1 && limit < static_cast<double>(terms.items->size()))) return terms;
  return Value::List({terms.items->begin(), terms.items->begin() + static_cast<ptrdiff_t>(limit)});
}

// ---- times, all in UTC

bool ToCalendar(double seconds, std::tm& calendar) {
  if (!(std::abs(seconds) < 1e16)) return false;
  const auto time = static_cast<std::time_t>(seconds);
  return gmtime_r(&time, &calendar) != nullptr;
}

Value FormatTime(Arguments in, std::string& /*error*/) {
  std::tm calendar{};
  if (!ToCalendar(NumberOrNan(in[0]), calendar)) return Value::Null();
  char text[1024];
#pragma GCC diagnostic push
#pragma GCC diagnostic ignored "-Wformat-nonliteral"
  const size_t size = std::strftime(text, sizeof text, in.size() > 1 ? in[1].text.c_str() : "%FT%TZ", &calendar);
#pragma GCC diagnostic pop
  return size == 0 ? Value::Null() : Value::String({text, size});
}

Value ParseTime(Arguments in, std::string& /*error*/) {
  std::tm calendar{};
  if (strptime(in[0].text.c_str(), in[1].text.c_str(), &calendar) == nullptr) return Value::Null();
  return Value::Number(static_cast<double>(timegm(&calendar)));
}

Value CalendarField(const Value& time, int std::tm::* field, int base = 0) {
  const double seconds = NumberOrNan(time);
  std::tm calendar{};
  return seconds >= 0 && ToCalendar(seconds, calendar) ? Value::Number(calendar.*field + base) : Value::Null();
}

Value RoundTimeDown(const Value& time, double unit) {
  const double seconds = NumberOrNan(time);
  return seconds >= 0 && std::isfinite(seconds) ? Value::Number(std::floor(seconds / unit) * unit) : Value::Null();
}

Value StartOfMonth(Arguments in, std::string& /*error*/) {
  Value days = CalendarField(in[0], &std::tm::tm_mday, -1);
  if (days.absent()) return days;
  return Value::Number(RoundTimeDown(in[0], kSecondsPerDay).number - days.number * kSecondsPerDay);
}

// ---- places

// Each of the two places is either "longitude,latitude" or two numbers. The result is in metres.
Value GeoDistance(Arguments in, std::string& /*error*/) {
  std::vector<double> angles;
  for (const Value& value : in) {
    const size_t comma = value.text.find_first_of(", ");
    if (comma == std::string::npos) {
      angles.push_back(NumberOrNan(value));
    } else {
      angles.push_back(NumberOrNan(Value::String(value.text.substr(0, comma))));
      const size_t second = std::min(value.text.size(), value.text.find_first_not_of(", ", comma));
      angles.push_back(NumberOrNan(Value::String(value.text.substr(second))));
    }
  }
  if (angles.size() != 4) return Value::Number(NAN);
  for (double& angle : angles) angle = Radians(angle);
  const double metres = MetersOfHaversine(
      Haversine(angles[3] - angles[1], angles[2] - angles[0], std::cos(angles[1]), std::cos(angles[3])));
  return Value::Number(std::round(metres * 100) / 100);
}

constexpr Function kFunctions[] = {
    {"abs", "?", 1, [](Arguments in, std::string&) { return Value::Number(std::abs(NumberOrNan(in[0]))); }},
    {"ceil", "?", 1, [](Arguments in, std::string&) { return Value::Number(std::ceil(NumberOrNan(in[0]))); }},
    {"exp", "?", 1, [](Arguments in, std::string&) { return Value::Number(std::exp(NumberOrNan(in[0]))); }},
    {"floor", "?", 1, [](Arguments in, std::string&) { return Value::Number(std::floor(NumberOrNan(in[0]))); }},
    {"log", "?", 1, [](Arguments in, std::string&) { return Value::Number(std::log(NumberOrNan(in[0]))); }},
    {"log2", "?", 1, [](Arguments in, std::string&) { return Value::Number(std::log2(NumberOrNan(in[0]))); }},
    {"sqrt", "?", 1, [](Arguments in, std::string&) { return Value::Number(std::sqrt(NumberOrNan(in[0]))); }},
    {"contains", "ss", 2, Contains},
    {"format", "s", 1, Format, true},
    {"lower", "?", 1, [](Arguments in, std::string&) { return ShiftLetters(in[0], 'A', 'a'); }},
    {"matched_terms", "?", 0, MatchedTerms},
    {"split", "sss", 1, Split},
    {"startswith", "ss", 2, [](Arguments in, std::string&) { return Count(in[0].text.starts_with(in[1].text)); }},
    {"strlen", "s", 1, [](Arguments in, std::string&) { return Count(in[0].text.size()); }},
    {"substr", "snn", 3, Substring},
    {"to_number", "?", 1, ToNumber},
    {"to_str", "?", 1, [](Arguments in, std::string&) { return Value::String(in[0].ToText()); }},
    {"upper", "?", 1, [](Arguments in, std::string&) { return ShiftLetters(in[0], 'a', 'A'); }},
    {"day", "?", 1, [](Arguments in, std::string&) { return RoundTimeDown(in[0], kSecondsPerDay); }},
    {"dayofmonth", "?", 1, [](Arguments in, std::string&) { return CalendarField(in[0], &std::tm::tm_mday); }},
    {"dayofweek", "?", 1, [](Arguments in, std::string&) { return CalendarField(in[0], &std::tm::tm_wday); }},
    {"dayofyear", "?", 1, [](Arguments in, std::string&) { return CalendarField(in[0], &std::tm::tm_yday); }},
    {"hour", "?", 1, [](Arguments in, std::string&) { return RoundTimeDown(in[0], 3600); }},
    {"minute", "?", 1, [](Arguments in, std::string&) { return RoundTimeDown(in[0], 60); }},
    {"month", "?", 1, StartOfMonth},
    {"monthofyear", "?", 1, [](Arguments in, std::string&) { return CalendarField(in[0], &std::tm::tm_mon); }},
    {"parsetime", "ss", 2, ParseTime},
    {"timefmt", "?s", 1, FormatTime},
    {"year", "?", 1, [](Arguments in, std::string&) { return CalendarField(in[0], &std::tm::tm_year, 1900); }},
    {"geodistance", "????", 2, GeoDistance},
    // The evaluator handles these two itself, because they do not evaluate all arguments.
    {"case", "???", 3},
    {"exists", "?", 1},
};

}  // namespace

const Function* FindFunction(std::string_view name) {
  for (const Function& function : kFunctions)
    if (protocol::EqualsIgnoreCase(name, function.name)) return &function;
  return nullptr;
}

Value CallFunction(const Function& function, std::span<const Value> arguments, std::string& error) {
  for (size_t i = 0; i < std::min(arguments.size(), function.types.size()); ++i) {
    const char type = function.types[i];
    if (type == '?' || arguments[i].is(type == 's' ? Value::Kind::kString : Value::Kind::kNumber)) continue;
    constexpr int kRedisTypes[] = {0, 4, 1, 3, 6, 10};  // by Value::Kind
    error = "Invalid type (" + std::to_string(kRedisTypes[static_cast<size_t>(arguments[i].kind)]) + ") for argument " +
            std::to_string(i) + " in function '" + std::string(function.name) + "': expected a " +
            (type == 's' ? "string" : "number");
    return {};
  }
  return function.call(arguments, error);
}

}  // namespace tessera::search::aggregate
