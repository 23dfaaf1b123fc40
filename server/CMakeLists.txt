# The shell that owns sockets, clocks and the event loop: one library per room. A room may use those that stand before it here and
# no other. Where libraries are shared (preset asan) the linker refuses what reaches up.
set(below tessera_cluster tessera_persistence tessera_protocol fmt::fmt)
foreach(room IN ITEMS base vectors store config rows values acl records net clients memory execution durability replication scripting cluster process
                      status metrics commands types frontend tools)
  file(GLOB_RECURSE sources CONFIGURE_DEPENDS ${room}/*.cc)
  list(FILTER sources EXCLUDE REGEX "/scripting/lua[a-z0-9]*/")  # engines.cmake compiles these
  add_library(server_${room} ${sources})
  target_link_libraries(server_${room} PUBLIC ${below})
  set_target_properties(server_${room} PROPERTIES DEFINE_SYMBOL "")  # they share a precompiled header
  list(PREPEND below server_${room})
endforeach()
# Their files name functions alike, after commands and Lua's libraries.
set_target_properties(server_commands server_scripting PROPERTIES UNITY_BUILD OFF)
# Each data type is compiled as one unit. A type that needs a library names it in a libraries.cmake of its folder.
set_target_properties(server_types PROPERTIES UNITY_BUILD_MODE GROUP)
get_target_property(sources server_types SOURCES)
foreach(source IN LISTS sources)
  cmake_path(GET source PARENT_PATH folder)
  cmake_path(GET folder FILENAME type)
  set_source_files_properties(${source} PROPERTIES UNITY_GROUP ${type})
endforeach()
file(GLOB type_libraries CONFIGURE_DEPENDS types/*/libraries.cmake)
foreach(libraries IN LISTS type_libraries)
  include(${libraries})
endforeach()
# Distances must round alike on every processor, and AVX-512 would otherwise fuse products with sums.
target_compile_options(server_vectors PRIVATE -ffp-contract=off)
include(search/search.cmake)
target_link_libraries(server_store PUBLIC ${XXHASH_LIBRARY} PRIVATE ${LZF_LIBRARY})
target_link_libraries(server_config PUBLIC ${MD_LIBRARY})
target_link_libraries(server_commands PRIVATE ${TRE_LIBRARY})
target_link_libraries(server_records PUBLIC spdlog::spdlog backtrace ${IBERTY_LIBRARY})
target_link_libraries(server_net PUBLIC Threads::Threads OpenSSL::SSL)
include(scripting/engines.cmake)
target_compile_definitions(server_base PUBLIC TESSERA_VERSION="${PROJECT_VERSION}")

# All rooms, and what builds the parts of a server from them.
add_library(server_parts node.cc node_options.cc parts.cc)
target_link_libraries(server_parts PUBLIC ${below})
set_target_properties(server_parts PROPERTIES DEFINE_SYMBOL "")

if(TESSERA_SANITIZE)
  # Most of the sources, of which tests run little for long: what optimising them would save is less than it takes.
  # The lowest of these libraries owns the precompiled header, because the others then depend on it.
  target_precompile_headers(server_rows PRIVATE <fmt/format.h> <algorithm> <chrono> <deque> <functional> <map> <memory> <optional>
                            <random> <set> <span> <string> <string_view> <unordered_map> <utility> <vector>)
  target_compile_options(server_rows PRIVATE -O0)
  foreach(part IN ITEMS values acl records net clients memory execution durability replication scripting cluster process metrics commands
                        types frontend status tools parts)
    target_compile_options(server_${part} PRIVATE -O0)
    target_precompile_headers(server_${part} REUSE_FROM server_rows)
  endforeach()
else()
  target_precompile_headers(server_commands PRIVATE <algorithm> <cmath> <limits> <memory> <optional> <vector> <fmt/format.h>
                            "${PROJECT_SOURCE_DIR}/server/commands/data.h" "${PROJECT_SOURCE_DIR}/server/commands/specs.h"
                            "${PROJECT_SOURCE_DIR}/server/commands/table.h")
endif()

add_executable(tessera-server main.cc)
target_link_libraries(tessera-server PRIVATE server_parts ${TESSERA_ALLOCATOR_LIBRARY})
