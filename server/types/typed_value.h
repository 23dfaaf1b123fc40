// What the value classes of all types share. TypedValue is the base for those whose copy constructor is O(1).
#pragma once

#include <memory>

#include "server/store/relocator.h"
#include "server/values/type_descriptor.h"

namespace tessera {

// A longer string item would not load from an RDB file.
inline constexpr uint64_t kItemBytesMax = uint64_t{4} << 30;

// For a type that a given Redis 8 may lack.
constexpr store::Feature ModuleFeature(std::string_view capability, std::string_view name) {
  return {.capability = capability, .name = name, .servers = "Redis 8 or Tessera", .needs_redis_module = true};
}

template <typename Self, const TypeDescriptor& kDescriptor>
class TypedValue : public ModuleValue {
 public:
  static const TypeDescriptor& Descriptor() { return kDescriptor; }
  const TypeDescriptor& descriptor() const final { return kDescriptor; }
  std::unique_ptr<Object> Clone() const final { return std::make_unique<Self>(static_cast<const Self&>(*this)); }
  Object* Relocate(store::Relocator& relocator) final {
    RelocateParts(relocator);
    return relocator.MoveObject(static_cast<Self*>(this));
  }

 private:
  virtual void RelocateParts(store::Relocator& /*relocator*/) {}
};

}  // namespace tessera
