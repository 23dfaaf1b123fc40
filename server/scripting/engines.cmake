# Links two Lua interpreters into server_scripting. The sources in lua/ are compiled once for each of them.
find_library(LUA51_ARCHIVE liblua5.1.a REQUIRED)
find_path(LUA51_INCLUDE lua5.1/lua.hpp REQUIRED)
find_path(LUAJIT_INCLUDE_ROOT luajit-2.1/lua.hpp REQUIRED)
# LuaJIT's archive cannot become part of a shared library.
if(BUILD_SHARED_LIBS)
  find_library(LUAJIT_LIBRARY luajit-5.1 REQUIRED)
else()
  find_library(LUAJIT_LIBRARY libluajit-5.1.a REQUIRED)
endif()

# Both libraries define the same symbols. A copy of Lua 5.1's archive gets the prefix lua51_, and a generated header maps the names.
set(lua51_directory ${CMAKE_CURRENT_BINARY_DIR}/lua51)
execute_process(COMMAND ${CMAKE_NM} -g --defined-only ${LUA51_ARCHIVE} OUTPUT_VARIABLE symbols COMMAND_ERROR_IS_FATAL ANY)
string(REGEX MATCHALL " [A-Z] lua[A-Za-z0-9_]+" symbols "${symbols}")
list(TRANSFORM symbols REPLACE "^ . " "")
# The archive addresses the standard streams in a way that shared libraries cannot. Scripts have no use for them.
set(renames "stdin lua51_stdin\nstdout lua51_stdout\nstderr lua51_stderr\n")
# See lua51/number_text.cc.
string(APPEND renames "__sprintf_chk lua51_sprintf_chk\nstrtod lua51_strtod\n")
set(macros "")
foreach(symbol IN LISTS symbols)
  string(APPEND renames "${symbol} lua51_${symbol}\n")
  string(APPEND macros "#define ${symbol} lua51_${symbol}\n")
endforeach()
file(CONFIGURE OUTPUT ${lua51_directory}/renames.txt CONTENT "${renames}")
file(CONFIGURE OUTPUT ${lua51_directory}/lua51_names.h CONTENT "${macros}")
# lua51/string_table.cc replaces luaS_newlstr. GNU's objcopy renames before it weakens, and LLVM's afterwards.
add_custom_command(
  OUTPUT ${lua51_directory}/liblua51.a
  COMMAND ${CMAKE_OBJCOPY} --redefine-syms=${lua51_directory}/renames.txt --weaken-symbol=luaS_newlstr
          --weaken-symbol=lua51_luaS_newlstr ${LUA51_ARCHIVE} ${lua51_directory}/liblua51.a
  DEPENDS ${LUA51_ARCHIVE} ${lua51_directory}/renames.txt)
add_custom_target(lua51_archive DEPENDS ${lua51_directory}/liblua51.a)
add_dependencies(server_scripting lua51_archive)

foreach(engine IN ITEMS lua51 luajit)
  file(GLOB sources CONFIGURE_DEPENDS ${CMAKE_CURRENT_LIST_DIR}/lua/*.cc ${CMAKE_CURRENT_LIST_DIR}/${engine}/*.cc)
  add_library(scripting_${engine} OBJECT ${sources})
  target_link_libraries(scripting_${engine} PRIVATE server_base)
  if(BUILD_SHARED_LIBS)
    set_target_properties(scripting_${engine} PROPERTIES POSITION_INDEPENDENT_CODE ON)
  endif()
  target_sources(server_scripting PRIVATE $<TARGET_OBJECTS:scripting_${engine}>)
endforeach()
target_include_directories(scripting_lua51 SYSTEM PRIVATE ${LUA51_INCLUDE} ${lua51_directory})
target_include_directories(scripting_luajit SYSTEM PRIVATE ${LUAJIT_INCLUDE_ROOT})
target_compile_definitions(scripting_luajit PRIVATE TESSERA_LUAJIT=1)
target_link_libraries(server_scripting PRIVATE ${lua51_directory}/liblua51.a ${LUAJIT_LIBRARY} ${CMAKE_DL_LIBS})
if(BUILD_SHARED_LIBS)
  target_link_options(server_scripting PRIVATE LINKER:--exclude-libs,liblua51.a)
else()
  # Only Lua's archive refers to lua51/number_text.cc, and the linker reads that archive later.
  target_link_options(server_scripting INTERFACE LINKER:--undefined=lua51_strtod)
endif()
