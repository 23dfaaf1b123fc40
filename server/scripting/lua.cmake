# Links Lua 5.1 and the sources in lua/ into server_scripting.
find_library(LUA_ARCHIVE liblua5.1.a REQUIRED)
find_path(LUA_INCLUDE lua5.1/lua.hpp REQUIRED)

# A copy of the archive calls our versions of some functions. lua/string_table.cc replaces luaS_newlstr, and
# lua/number_text.cc the conversions of numbers.
set(lua_edits --weaken-symbol=luaS_newlstr --redefine-sym=__sprintf_chk=tessera_lua_sprintf_chk --redefine-sym=strtod=tessera_lua_strtod)
# The archive addresses the standard streams in a way that shared libraries cannot. Scripts have no use for them.
foreach(stream IN ITEMS stdin stdout stderr)
  list(APPEND lua_edits --redefine-sym=${stream}=tessera_lua_${stream})
endforeach()
set(edited_lua ${CMAKE_CURRENT_BINARY_DIR}/libedited_lua.a)
add_custom_command(OUTPUT ${edited_lua} COMMAND ${CMAKE_OBJCOPY} ${lua_edits} ${LUA_ARCHIVE} ${edited_lua} DEPENDS ${LUA_ARCHIVE})
add_custom_target(lua_archive DEPENDS ${edited_lua})
add_dependencies(server_scripting lua_archive)

# This code parses untrusted input. As a library of its own, it keeps the sanitizers' checks that the upper layers leave out.
file(GLOB sources CONFIGURE_DEPENDS ${CMAKE_CURRENT_LIST_DIR}/lua/*.cc)
add_library(scripting_lua OBJECT ${sources})
target_link_libraries(scripting_lua PRIVATE server_base)
target_sources(server_scripting PRIVATE $<TARGET_OBJECTS:scripting_lua>)
foreach(target IN ITEMS scripting_lua server_scripting)
  target_include_directories(${target} SYSTEM PRIVATE ${LUA_INCLUDE})
endforeach()
target_link_libraries(server_scripting PRIVATE ${edited_lua})
if(BUILD_SHARED_LIBS)
  set_target_properties(scripting_lua PROPERTIES POSITION_INDEPENDENT_CODE ON)
  target_link_options(server_scripting PRIVATE LINKER:--exclude-libs,libedited_lua.a)
else()
  # Only Lua's archive refers to lua/number_text.cc, and the linker reads that archive later.
  target_link_options(server_scripting INTERFACE LINKER:--undefined=tessera_lua_strtod)
endif()
