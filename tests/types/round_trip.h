// Saves and loads a module value, as a snapshot does.
#pragma once

#include <gtest/gtest.h>

#include <memory>

#include "server/values/type_descriptor.h"

namespace tessera {

template <typename T>
std::unique_ptr<T> SavedAndLoaded(const T& value) {
  ModulePayload payload;
  for (const auto step = value.Save(); step(payload);) {
  }
  std::unique_ptr<ModuleValue> loaded = value.descriptor().load(payload, value.descriptor().version);
  EXPECT_TRUE(payload.ok() && payload.empty());
  return std::unique_ptr<T>(static_cast<T*>(loaded.release()));
}

}  // namespace tessera
