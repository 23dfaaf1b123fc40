// Prints values with white space, or a piece at a time. View::AppendText prints a whole value compactly.
#pragma once

#include <string>
#include <string_view>
#include <vector>

#include "server/types/json/view.h"

namespace tessera::json {

struct Layout {
  std::string_view indent, newline, space;

  bool compact() const { return indent.empty() && newline.empty() && space.empty(); }
};

// Adds white space to compact text.
void AppendWithLayout(std::string_view text, const Layout& layout, std::string& out);
// How many bytes that appends.
double BytesWithLayout(std::string_view text, const Layout& layout);

// The compact text of a value that stays unchanged meanwhile.
class TextPieces {
 public:
  explicit TextPieces(View value) { Begin(value); }
  // The next `bytes` bytes, or fewer at the end.
  std::string Next(size_t bytes);

 private:
  void Begin(View value);
  // Returns false at the end.
  bool Advance();

  struct Level {
    Members members;
    bool is_object;
    enum class Next : uint8_t { kSeparator, kLabel, kValue } next = Next::kLabel;
  };
  std::vector<Level> levels_;
  std::string_view pending_;
};

}  // namespace tessera::json
