#include "server/types/json/printer.h"

#include "server/types/json/text.h"

namespace tessera::json {

namespace {

// Passes each piece of the result to `put`, with the number of its repetitions.
template <typename Put>
void LayOut(std::string_view text, const Layout& layout, const Put& put) {
  size_t level = 0;
  const auto new_line = [&] {
    put(layout.newline, 1);
    put(layout.indent, layout.indent.empty() ? 0 : level);
  };
  const char* const end = text.data() + text.size();
  for (const char* at = text.data(); at < end;) {
    const char* const begin = at++;
    const auto put_token = [&] { put(std::string_view(begin, at), 1); };
    switch (*begin) {
      case '[':
      case '{':
        if (*at == ']' || *at == '}') {
          ++at;
          put_token();
        } else {
          put_token();
          ++level;
          new_line();
        }
        break;
      case ']':
      case '}':
        --level;
        new_line();
        put_token();
        break;
      case ',':
        put_token();
        new_line();
        break;
      case ':':
        put_token();
        put(layout.space, 1);
        break;
      default:
        at = SkipValue(begin, end);
        put_token();
    }
  }
}

}  // namespace

void AppendWithLayout(std::string_view text, const Layout& layout, std::string& out) {
  LayOut(text, layout, [&out](std::string_view piece, size_t times) {
    for (; times > 0; --times) out += piece;
  });
}

double BytesWithLayout(std::string_view text, const Layout& layout) {
  double bytes = 0;
  LayOut(text, layout,
         [&bytes](std::string_view piece, size_t times) { bytes += static_cast<double>(piece.size() * times); });
  return bytes;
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
