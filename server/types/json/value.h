// A JSON document as a value of the keyspace.
#pragma once

#include <memory>

#include "server/types/json/document.h"
#include "server/types/json/type.h"

namespace tessera::json {

class Value final : public ModuleValue {
 public:
  explicit Value(const Document& document) { Store(document); }
  Value(Value&& other) noexcept;
  ~Value() override;

  // A copy of a small document, or a reference to a large one. While it exists, a write has to copy what it changes.
  Document Open() const;
  void Store(const Document& document);
  // Leaves the opened document as the sole holder, so that it is changed in place. Store must follow.
  void Detach();

  static const TypeDescriptor& Descriptor() { return kType; }
  const TypeDescriptor& descriptor() const override { return kType; }
  uint64_t size() const override { return 1; }
  size_t MemoryBytes() const override;
  size_t FreeEffort() const override { return node() != nullptr ? TotalsOf(*node()).blocks : 1; }
  std::unique_ptr<Object> Clone() const override { return std::make_unique<Value>(Open()); }
  Object* Relocate(store::Relocator& relocator) override;
  const store::FlatForm* flat_form() const override;
  SaveSteps Save() const override;

 private:
  Node* node() const { return head_bytes_ == 0 ? static_cast<Node*>(head_) : nullptr; }

  // Either a node, or text in two blocks. The allocator would round one block up by as much as a quarter, so the head
  // has exactly one of its sizes, and the tail is small.
  void* head_ = nullptr;
  void* tail_ = nullptr;
  uint32_t head_bytes_ = 0, tail_bytes_ = 0;
};

}  // namespace tessera::json
