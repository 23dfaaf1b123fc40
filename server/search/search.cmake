# The engine is a pure library. The rest of search stands above the types, because it reads JSON values.
find_library(STEMMER_LIBRARY stemmer REQUIRED)
find_library(UTF8PROC_LIBRARY utf8proc REQUIRED)
file(GLOB_RECURSE engine_sources CONFIGURE_DEPENDS search/engine/*.cc)
add_library(server_search_engine ${engine_sources})
target_link_libraries(server_search_engine PUBLIC server_vectors tessera_protocol fmt::fmt
                      PRIVATE ${STEMMER_LIBRARY} ${UTF8PROC_LIBRARY})
set_target_properties(server_search_engine PROPERTIES UNITY_BUILD_BATCH_SIZE 0)

target_link_libraries(server_search PUBLIC server_search_engine)
set_target_properties(server_search PROPERTIES UNITY_BUILD_MODE GROUP)
get_target_property(search_sources server_search SOURCES)
foreach(source IN LISTS search_sources)
  cmake_path(GET source PARENT_PATH folder)
  cmake_path(GET folder FILENAME group)
  string(REGEX REPLACE "^(commands|indexes|queries)$" search group ${group})  # fewer units compile faster
  set_source_files_properties(${source} PROPERTIES UNITY_GROUP search_${group})
endforeach()
