# The shell that owns sockets, clocks and the event loop: one library per layer. A layer may use only those before it in this
# list. With shared libraries (preset asan), the linker rejects an upward dependency.
# Otherwise the layers that a plus sign joins are one library, which compiles faster.
set(libraries base vectors store config rows values acl records net threads+clients+memory+memory/tiering+execution+durability+replication
              scripting cluster cluster/shards+process+status+metrics commands types search requests+proxy+frontend)
if(BUILD_SHARED_LIBS)
  string(REPLACE + ";" libraries "${libraries}")
endif()
add_library(server_tools)  # Ninja compiles in this order, and a long unit at the end would leave a core idle.
set(below tessera_cluster tessera_persistence tessera_protocol fmt::fmt)
foreach(library IN LISTS libraries)
  string(REPLACE + ";" layers ${library})
  list(TRANSFORM layers APPEND /*.cc OUTPUT_VARIABLE patterns)
  file(GLOB_RECURSE sources CONFIGURE_DEPENDS ${patterns})
  list(FILTER sources EXCLUDE REGEX "/scripting/lua/")  # lua.cmake compiles these
  list(FILTER sources EXCLUDE REGEX "/server/search/engine/")  # search.cmake compiles these
  foreach(inner IN ITEMS memory/tiering cluster/shards)  # these are layers above the folders that hold them
    if(NOT inner IN_LIST layers)
      list(FILTER sources EXCLUDE REGEX "/server/${inner}/")
    endif()
  endforeach()
  list(REMOVE_DUPLICATES sources)
  list(TRANSFORM layers REPLACE ".*/" "")
  list(POP_BACK layers top)
  add_library(server_${top} ${sources})
  target_link_libraries(server_${top} PUBLIC ${below})
  list(PREPEND below server_${top})
  foreach(layer IN LISTS layers)
    add_library(server_${layer} ALIAS server_${top})
  endforeach()
endforeach()
# The commands have one unit for each folder, and every other library is one unit.
set_target_properties(server_commands PROPERTIES UNITY_BUILD_MODE GROUP)
get_target_property(sources server_commands SOURCES)
foreach(source IN LISTS sources)
  cmake_path(GET source PARENT_PATH folder)
  cmake_path(GET folder FILENAME group)
  set_source_files_properties(${source} PROPERTIES UNITY_GROUP ${group})
endforeach()
file(GLOB type_libraries CONFIGURE_DEPENDS types/*/libraries.cmake)
foreach(libraries IN LISTS type_libraries)
  include(${libraries})
endforeach()
# Distances must round alike on every processor, and AVX-512 would otherwise fuse products with sums.
target_compile_options(server_vectors PRIVATE -ffp-contract=off)
include(search/search.cmake)
target_link_libraries(server_store PUBLIC ${XXHASH_LIBRARY} ${ZSTD_LIBRARY} PRIVATE ${LZF_LIBRARY})
target_link_libraries(server_config PUBLIC ${MD_LIBRARY})
include(status/page.cmake)
target_link_libraries(server_commands PRIVATE ${TRE_LIBRARY})
target_link_libraries(server_records PUBLIC spdlog::spdlog Threads::Threads ${BACKTRACE_LIBRARY} ${IBERTY_LIBRARY} PRIVATE ${UTF8PROC_LIBRARY})
target_link_libraries(server_net PUBLIC Threads::Threads OpenSSL::SSL)
include(scripting/lua.cmake)
target_compile_definitions(server_base PUBLIC TESSERA_VERSION="${TESSERA_VERSION}")

# All layers, and the code that builds a server from them.
add_library(server_parts all_types.cc node.cc node_options.cc parts.cc)
target_link_libraries(server_parts PUBLIC ${below})

# A restore tries the definitions of a backup on a server of its own.
file(GLOB_RECURSE sources CONFIGURE_DEPENDS tools/*.cc)
list(FILTER sources EXCLUDE REGEX "/tools/(main|cli/command_line)\\.cc$")
target_sources(server_tools PRIVATE ${sources})
target_link_libraries(server_tools PUBLIC server_parts)
# The tools spend their time in the other libraries, so only the release optimises them.
if(CMAKE_CXX_FLAGS_RELEASE STREQUAL "-O1" OR TESSERA_SANITIZE)
  target_compile_options(server_tools PRIVATE -O0)
endif()
# Simple requests hardly use these libraries.
if(CMAKE_CXX_FLAGS_RELEASE STREQUAL "-O1" AND CMAKE_CXX_COMPILER_ID STREQUAL "Clang")
  set_property(TARGET tessera_cluster server_config server_cluster server_metrics server_types server_search server_search_engine
               APPEND PROPERTY COMPILE_OPTIONS ${little_inlining})
endif()
add_library(server_command_line tools/main.cc tools/cli/command_line.cc)
target_link_libraries(server_command_line PRIVATE server_tools CLI11::CLI11)
target_compile_options(server_command_line PRIVATE -O0)  # CLI11 runs once, and takes long to optimise

# The lower libraries share the standard headers, and the upper ones also the server's own. Only Clang gains from precompiling
# nearly all of those, because it instantiates their templates there.
set(upper_headers commands/data.h commands/specs.h commands/table.h)
set(ascending server_parts ${below})
list(REVERSE ascending)
list(FILTER ascending INCLUDE REGEX ^server_)
list(REMOVE_ITEM ascending server_vectors)
if(CMAKE_CXX_COMPILER_ID STREQUAL "Clang")
  list(APPEND upper_headers <filesystem> <fmt/ranges.h> parts.h cluster/cluster_shell.h cluster/settings/settings_shell.h
       execution/command_accounting.h replication/replication.h scripting/scripts.h values/value_builder.h)
  list(FIND ascending server_net index)
  math(EXPR index "${index} + 1")
else()
  list(FIND ascending server_commands index)
endif()
list(SUBLIST ascending 0 ${index} lower_libraries)
list(SUBLIST ascending ${index} -1 upper_libraries)
set_property(TARGET ${upper_libraries} APPEND PROPERTY COMPILE_OPTIONS ${cheaper_sanitizing})  # tests/sanitizers.cmake
target_compile_options(server_tools PRIVATE ${cheaper_sanitizing})
share_precompiled_headers("${lower_libraries};scripting_lua;server_search_engine")
share_precompiled_headers("${upper_libraries}" ${upper_headers})

add_executable(tessera-server main.cc)
if(NOT BUILD_SHARED_LIBS)  # a header that is compiled for a shared library does not suit a program
  list(GET upper_libraries 0 owner)
  target_precompile_headers(tessera-server REUSE_FROM ${owner})
  target_compile_options(tessera-server PRIVATE ${cheaper_sanitizing})
endif()
# The linker keeps the first copy that it sees of each inline function and template. The tools are less optimised than the server,
# so all of the server's libraries are named before them. Left to itself, CMake would put a library after those that use it.
string(REPLACE "server_search;" "server_search;server_search_engine;" server_libraries "server_parts;${below}")
target_link_libraries(tessera-server PRIVATE ${server_libraries} server_command_line ${TESSERA_ALLOCATOR_LIBRARY})

# The program chooses between the server and the tools by the name under which it runs.
add_custom_command(TARGET tessera-server POST_BUILD COMMAND ${CMAKE_COMMAND} -E create_symlink tessera-server tessera-cluster)
add_custom_target(tessera-cluster)
add_dependencies(tessera-cluster tessera-server)
