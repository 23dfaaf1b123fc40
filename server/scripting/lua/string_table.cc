#include "server/scripting/lua/string_table.h"

#include <climits>
#include <cstddef>
#include <cstdint>
#include <cstdio>
#include <cstdlib>
#include <cstring>
#include <functional>
#include <new>
#include <string_view>

// The layouts below are private to Lua. 5.1.5, from 2012, is the last release of 5.1.
static_assert(std::string_view(LUA_RELEASE) == "Lua 5.1.5");

namespace tessera::scripting {

// TString. The characters and a NUL follow it.
struct InternedString {
  InternedString* next;
  uint8_t type, colour, reserved_word;
  uint32_t hash;
  size_t size;

  char* characters() { return reinterpret_cast<char*>(this + 1); }
};

namespace {

// The beginning of global_State.
struct GlobalState {
  InternedString** buckets;
  uint32_t string_count;
  int bucket_count;  // a power of two
  lua_Alloc allocate;
  void* allocator;
  uint8_t current_white;

  InternedString*& Bucket(uint32_t hash) const { return buckets[hash & static_cast<uint32_t>(bucket_count - 1)]; }
};

// The beginning of lua_State.
struct ThreadState {
  void* next;
  uint8_t type, colour, status;
  void *top, *base;
  GlobalState* global;
};

// The collector alternates between two whites. A string with the other one is garbage that has not been freed yet.
constexpr uint8_t kWhites = 0b11;

GlobalState& GlobalsOf(lua_State* lua) { return *reinterpret_cast<ThreadState*>(lua)->global; }

uint32_t Hash(std::string_view text) {
  // Redis's function takes a millisecond per megabyte. Longer strings are values, and hardly ever keys of a table.
  constexpr size_t kKeyMax = 4096;
  if (text.size() > kKeyMax) return static_cast<uint32_t>(std::hash<std::string_view>()(text));
  auto hash = static_cast<uint32_t>(text.size());
  for (size_t i = text.size(); i > 0; --i) hash ^= (hash << 5) + (hash >> 2) + static_cast<uint8_t>(text[i - 1]);
  return hash;
}

}  // namespace

extern "C" {

// Lua's own. Both raise an error if the allocation fails.
void* luaM_realloc_(lua_State* lua, void* block, size_t old_size, size_t new_size);
void luaS_resize(lua_State* lua, int bucket_count);

[[gnu::used, gnu::visibility("hidden")]] InternedString* luaS_newlstr(lua_State* lua, const char* text, size_t size) {
  GlobalState& global = GlobalsOf(lua);
  const uint32_t hash = Hash({text, size});
  for (InternedString* string = global.Bucket(hash); string != nullptr; string = string->next) {
    if (string->hash != hash || std::string_view(string->characters(), string->size) != std::string_view(text, size))
      continue;
    if ((string->colour & ~global.current_white & kWhites) != 0) string->colour ^= kWhites;  // no longer garbage
    return string;
  }
  void* const block = luaM_realloc_(lua, nullptr, 0, sizeof(InternedString) + size + 1);
  auto* const string = new (block) InternedString{.next = global.Bucket(hash),
                                                  .type = LUA_TSTRING,
                                                  .colour = static_cast<uint8_t>(global.current_white & kWhites),
                                                  .reserved_word = 0,
                                                  .hash = hash,
                                                  .size = size};
  if (size > 0) std::memcpy(string->characters(), text, size);
  string->characters()[size] = '\0';
  global.Bucket(hash) = string;
  if (++global.string_count > static_cast<uint32_t>(global.bucket_count) && global.bucket_count <= INT_MAX / 2)
    luaS_resize(lua, global.bucket_count * 2);
  return string;
}

}  // extern "C"

void CheckStringTable(lua_State* lua) {
  constexpr std::string_view kLong = "a string of which the original would hash only a part";
  void* allocator = nullptr;
  const lua_Alloc allocate = lua_getallocf(lua, &allocator);
  lua_pushlstring(lua, kLong.data(), kLong.size());
  const auto* const string = reinterpret_cast<const InternedString*>(lua_tostring(lua, -1)) - 1;
  if (GlobalsOf(lua).allocate != allocate || GlobalsOf(lua).allocator != allocator || string->hash != Hash(kLong)) {
    std::fputs("This program was linked with a Lua library that is not the unmodified Lua 5.1.5.\n", stderr);
    std::abort();
  }
  lua_pop(lua, 1);
}

}  // namespace tessera::scripting
