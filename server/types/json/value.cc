#include "server/types/json/value.h"

#include <bit>
#include <cstdlib>
#include <utility>

#include "persistence/rdb/module_io.h"
#include "server/store/relocator.h"
#include "server/types/json/parser.h"
#include "server/types/json/printer.h"

namespace tessera::json {
namespace {

// jemalloc and mimalloc have four block sizes from one power of two to the next.
size_t HeadBytesOf(size_t text_bytes) {
  constexpr size_t kSplitBytesMin = 256;
  return text_bytes < kSplitBytesMin ? text_bytes : text_bytes & ~(std::bit_floor(text_bytes) / 4 - 1);
}

void StoreInBlock(std::string_view bytes, void*& block, uint32_t& block_bytes) {
  if (bytes.size() != block_bytes) {
    std::free(std::exchange(block, bytes.empty() ? nullptr : Allocate(bytes.size())));
    block_bytes = static_cast<uint32_t>(bytes.size());
  }
  bytes.copy(static_cast<char*>(block), bytes.size());
}

}  // namespace

Value::Value(Value&& other) noexcept
    : head_(std::exchange(other.head_, nullptr)),
      tail_(std::exchange(other.tail_, nullptr)),
      head_bytes_(other.head_bytes_),
      tail_bytes_(other.tail_bytes_) {}

Value::~Value() {
  Detach();
  std::free(head_);
  std::free(tail_);
}

Document Value::Open() const {
  if (node() != nullptr) return Document(View(LinkTo(node())));
  std::string text;
  text.reserve(head_bytes_ + tail_bytes_);
  text.append(static_cast<const char*>(head_), head_bytes_);
  if (tail_ != nullptr) text.append(static_cast<const char*>(tail_), tail_bytes_);
  return Document::Adopt(std::move(text));
}

void Value::Detach() {
  if (node() != nullptr) Release(static_cast<Node*>(std::exchange(head_, nullptr)));
}

void Value::Store(const Document& document) {
  Detach();
  Node* const linked = LinkIn(document.view().slot());
  const std::string_view text = linked != nullptr ? std::string_view() : document.view().slot();
  StoreInBlock(text.substr(0, HeadBytesOf(text.size())), head_, head_bytes_);
  StoreInBlock(text.substr(head_bytes_), tail_, tail_bytes_);
  Hold(linked);
  if (linked != nullptr) head_ = linked;
}

size_t Value::MemoryBytes() const {
  if (node() != nullptr) return sizeof(*this) + TotalsOf(*node()).memory_bytes;
  return sizeof(*this) + AllocatedBytes(head_) + (tail_ != nullptr ? AllocatedBytes(tail_) : 0);
}

store::Object* Value::Relocate(store::Relocator& relocator) {
  if (Node* root = node()) {
    relocator.MoveInSteps(TotalsOf(*root).blocks,
                          [&](uint64_t from) { return Container::Relocate(root, from, relocator); });
    head_ = root;
  } else {
    head_ = relocator.MoveBlock(head_);
    if (tail_ != nullptr) tail_ = relocator.MoveBlock(tail_);
  }
  return relocator.MoveObject(this);
}

const store::FlatForm* Value::flat_form() const {
  static const store::FlatForm kForm = {
      store::Type::kModule, kType.name, &kType.feature,
      [](const Object& value, std::string& out) { static_cast<const Value&>(value).Open().view().AppendText(out); },
      [](std::string_view text) -> std::unique_ptr<Object> {
        if (text.size() <= kInlineBytesMax) return std::make_unique<Value>(Document::Adopt(std::string(text)));
        return std::make_unique<Value>(Parser().Parse(text, kForeignDepthMax).value());
      }};
  return &kForm;
}

// Version 3 is one string of JSON text.
ModuleValue::SaveSteps Value::Save() const {
  if (node() == nullptr)
    return [this](ModulePayload& out) {
      out.AddString(std::string(Open().view().slot()));
      return false;
    };
  // The pieces refer to nodes only, which stay as long as this value.
  const uint64_t total = TotalsOf(*node()).text_bytes;
  return [pieces = TextPieces(Open().view()), total, left = total](ModulePayload& out) mutable {
    std::string piece = pieces.Next(persistence::kModulePieceBytes);
    left -= piece.size();
    out.AddStringPiece(std::move(piece), total);
    return left > 0;
  };
}

}  // namespace tessera::json
