#include "server/types/json/parser.h"

#include <simdjson.h>

#include <algorithm>
#include <bitset>
#include <charconv>
#include <cstring>
#include <map>
#include <vector>

#include "server/types/json/syntax_check.h"
#include "server/types/json/text.h"

namespace tessera::json {
namespace {

namespace dom = simdjson::dom;

// Whether the text may contain the number -0, which simdjson reads as the integer 0.
bool MayHaveMinusZero(std::string_view text) {
  for (size_t at = 0; (at = text.find("-0", at)) != std::string_view::npos;) {
    at += 2;
    if (at == text.size() || text[at] <= ' ' || text[at] == ',' || text[at] == ']' || text[at] == '}') return true;
  }
  return false;
}

// Never false for an object with a repeated name, and rarely true for another.
bool MayRepeatNames(dom::object object) {
  constexpr size_t kFewNames = 24;
  const auto hash = std::hash<std::string_view>();
  if (object.size() <= kFewNames) {
    std::bitset<256> seen;
    for (auto member = object.begin(); member != object.end(); ++member) {
      const std::string_view name = member.key();
      const auto bit = static_cast<uint8_t>(name.empty() ? 0 : name.size() * 37 + name.front() * 11 + name.back());
      if (seen[bit])
        for (auto earlier = object.begin(); earlier != member; ++earlier)
          if (earlier.key() == name) return true;
      seen[bit] = true;
    }
    return false;
  }
  std::vector<size_t> hashes;
  for (auto member = object.begin(); member != object.end(); ++member) hashes.push_back(hash(member.key()));
  std::ranges::sort(hashes);
  return std::ranges::adjacent_find(hashes) != hashes.end();
}

bool IsFloatArray(dom::array array) {
  bool has_double = false;
  for (const dom::element element : array) {
    if (!element.is_number()) return false;
    has_double = has_double || element.type() == dom::element_type::DOUBLE;
  }
  return has_double;
}

}  // namespace

// Writes canonical text. When a value turns out to be large, its text is replaced with a link to a node.
class Parser::Builder {
 public:
  // Returns false if simdjson refuses the text.
  bool Build(std::string_view text, const FloatType* type) {
    dom::element root;
    if (parser_.parse(text.data(), text.size()).get(root) != simdjson::SUCCESS) return false;
    float_type_ = type;
    has_escapes_ = text.find('\\') != std::string_view::npos;
    size_ = depth = 0;
    has_zero = out_of_range = false;
    linked_.clear();
    Write(root, 0);
    return true;
  }

  Document TakeResult() {
    Document result(View({out_.data(), size_}));
    linked_.clear();
    return result;
  }

  size_t depth = 0;
  bool has_zero = false, out_of_range = false;

 private:
  char* Reserve(size_t bytes) {
    if (out_.size() - size_ < bytes) out_.resize(std::max(size_ + bytes, out_.size() * 2));
    return out_.data() + size_;
  }
  void Commit(const char* end) { size_ = static_cast<size_t>(end - out_.data()); }
  void Put(char byte) {
    *Reserve(1) = byte;
    ++size_;
  }
  void Put(std::string_view bytes) { size_ += bytes.copy(Reserve(bytes.size()), bytes.size()); }
  void PutDouble(double number) { Commit(WriteDouble(number, Reserve(kNumberCharsMax))); }
  template <typename T>
  void PutInteger(T number) {
    char* const at = Reserve(kNumberCharsMax);
    Commit(std::to_chars(at, at + kNumberCharsMax, number).ptr);
    has_zero = has_zero || number == 0;
  }
  void PutString(std::string_view bytes) {
    if (has_escapes_) return Commit(WriteQuoted(bytes, Reserve(QuotedSize(bytes))));
    char* const at = Reserve(bytes.size() + 2);
    at[0] = at[bytes.size() + 1] = '"';
    std::memcpy(at + 1, bytes.data(), bytes.size());
    size_ += bytes.size() + 2;
  }
  void ReplaceWithLink(size_t begin, Document value) {
    size_ = begin;
    Put(value.view().slot());
    linked_.push_back(std::move(value));
  }

  void Write(dom::element element, size_t level) {
    switch (element.type()) {
      case dom::element_type::ARRAY:
      case dom::element_type::OBJECT:
        return WriteMembers(element, level + 1);
      case dom::element_type::STRING: {
        const size_t begin = size_;
        PutString(element.get_string().value_unsafe());
        if (size_ - begin > kInlineBytesMax) ReplaceWithLink(begin, Document::OfQuoted({&out_[begin], size_ - begin}));
        return;
      }
      case dom::element_type::INT64:
        return PutInteger(element.get_int64().value_unsafe());
      case dom::element_type::UINT64:
        return PutInteger(element.get_uint64().value_unsafe());
      case dom::element_type::DOUBLE:
        return PutDouble(element.get_double().value_unsafe());
      case dom::element_type::BOOL:
        return Put(element.get_bool().value_unsafe() ? "true" : "false");
      default:
        return Put("null");
    }
  }

  void WriteMembers(dom::element parent, size_t level) {
    depth = std::max(depth, level);
    const size_t begin = size_, first_entry = entry_offsets_.size(), first_link = linked_.size();
    const bool is_object = parent.is_object();
    Put(is_object ? '{' : '[');
    is_object ? WriteObject(parent.get_object().value_unsafe(), level)
              : WriteArray(parent.get_array().value_unsafe(), level);
    if (entry_offsets_.size() > first_entry) --size_;
    Put(is_object ? '}' : ']');

    if (size_ - begin > kInlineBytesMax || linked_.size() > first_link) {
      std::vector<std::string_view> entries;
      entries.reserve(entry_offsets_.size() - first_entry);
      entry_offsets_.push_back(size_);
      for (size_t i = first_entry; i + 1 < entry_offsets_.size(); ++i)
        entries.emplace_back(&out_[entry_offsets_[i]], entry_offsets_[i + 1] - entry_offsets_[i] - 1);
      Document container = Document::OfEntries(is_object, entries);
      linked_.resize(first_link);
      ReplaceWithLink(begin, std::move(container));
    }
    entry_offsets_.resize(first_entry);
  }

  void WriteArray(dom::array array, size_t level) {
    const bool rounds = float_type_ != nullptr && IsFloatArray(array);
    for (const dom::element element : array) {
      entry_offsets_.push_back(size_);
      if (rounds) {
        const std::optional<double> rounded = RoundToType(element.get_double().value_unsafe(), *float_type_);
        out_of_range = out_of_range || !rounded;
        PutDouble(rounded.value_or(0));
      } else {
        Write(element, level);
      }
      Put(',');
    }
  }

  void WriteObject(dom::object object, size_t level) {
    const auto write = [&](std::string_view name, dom::element value) {
      entry_offsets_.push_back(size_);
      PutString(name);
      Put(':');
      Write(value, level);
      Put(',');
    };
    if (!MayRepeatNames(object)) {
      for (const dom::key_value_pair member : object) write(member.key, member.value);
      return;
    }
    std::map<std::string_view, dom::element> last;
    for (const dom::key_value_pair member : object) last[member.key] = member.value;
    for (const dom::key_value_pair member : object)
      if (const auto found = last.extract(member.key)) write(member.key, found.mapped());
  }

  dom::parser parser_;
  const FloatType* float_type_ = nullptr;
  bool has_escapes_ = false;
  std::string out_;
  size_t size_ = 0;                    // the used part of out_
  std::vector<size_t> entry_offsets_;  // of the arrays and objects that are open
  std::vector<Document> linked_;       // holds the nodes that out_ links to
};

Parser::Parser() = default;
Parser::~Parser() = default;

std::optional<Document> Parser::Parse(std::string_view text, size_t depth_max, const FloatType* float_type) {
  // simdjson's buffers are about 14 times as large as the text.
  constexpr size_t kKeptTextBytesMax = 16 << 10;
  if (builder_ == nullptr) builder_ = std::make_unique<Builder>();
  Builder& builder = *builder_;
  const std::unique_ptr<Builder> dropped = text.size() > kKeptTextBytesMax ? std::move(builder_) : nullptr;

  // Newer versions of simdjson skip a byte order mark.
  const bool built = !text.empty() && text[0] != '\xef' && builder.Build(text, float_type);
  if (!built || builder.depth > depth_max || (builder.has_zero && MayHaveMinusZero(text))) {
    if (built) builder.TakeResult();
    const SyntaxCheck check = CheckSyntax(text, depth_max);
    error_ = check.error;
    if (!error_.empty()) return std::nullopt;
    if (!builder.Build(check.text, float_type)) {
      error_ = "ERR the JSON text is too large";
      return std::nullopt;
    }
  }
  depth_ = builder.depth;
  Document result = builder.TakeResult();
  if (!builder.out_of_range) return result;
  error_ = "ERR value out of range for " + std::string(float_type->name);
  return std::nullopt;
}

}  // namespace tessera::json
