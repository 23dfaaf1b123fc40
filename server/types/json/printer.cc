#include "server/types/json/printer.h"

#include "server/types/json/text.h"

namespace tessera::json {

bool AppendWithLayout(std::string_view text, const Layout& layout, size_t bytes_max, std::string& out) {
  size_t level = 0;
  const auto new_line = [&] {
    out += layout.newline;
    for (size_t i = 0; i < level && out.size() <= bytes_max; ++i) out += layout.indent;
  };
  const char* const end = text.data() + text.size();
  for (const char* at = text.data(); at < end && out.size() <= bytes_max;) {
    const char* const begin = at++;
    switch (*begin) {
      case '[':
      case '{':
        out += *begin;
        if (*at == ']' || *at == '}') {
          out += *at++;
        } else {
          ++level;
          new_line();
        }
        break;
      case ']':
      case '}':
        --level;
        new_line();
        out += *begin;
        break;
      case ',':
        out += ',';
        new_line();
        break;
      case ':':
        out.append(":").append(layout.space);
        break;
      default:
        at = SkipValue(begin, end);
        out.append(begin, at);
    }
  }
  return out.size() <= bytes_max;
}

void TextPieces::Begin(View value) {
  if (value.container() == nullptr) {
    pending_ = value.stored_text();
  } else {
    pending_ = value.is_object() ? "{" : "[";
    levels_.push_back({value.members(), value.is_object()});
  }
}

bool TextPieces::Advance() {
  if (levels_.empty()) return false;
  Level& level = levels_.back();
  if (level.members.done()) {
    pending_ = level.is_object ? "}" : "]";
    levels_.pop_back();
  } else if (level.next == Level::Next::kSeparator) {
    pending_ = ",";
    level.next = Level::Next::kLabel;
  } else if (level.next == Level::Next::kLabel) {
    pending_ = level.members->label;
    level.next = Level::Next::kValue;
  } else {
    const View value = level.members->value;
    ++level.members;
    level.next = Level::Next::kSeparator;
    Begin(value);
  }
  return true;
}

std::string TextPieces::Next(size_t bytes) {
  std::string out;
  while (out.size() < bytes && (!pending_.empty() || Advance())) {
    const std::string_view piece = pending_.substr(0, bytes - out.size());
    out += piece;
    pending_.remove_prefix(piece.size());
  }
  return out;
}

}  // namespace tessera::json
