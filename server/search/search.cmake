# The engine is a pure library. The rest of search reads JSON values and is listed with the types, so it joins their library.
find_library(STEMMER_LIBRARY stemmer REQUIRED)
find_library(UTF8PROC_LIBRARY utf8proc REQUIRED)
file(GLOB_RECURSE engine_sources CONFIGURE_DEPENDS search/engine/*.cc)
add_library(server_search_engine ${engine_sources})
target_link_libraries(server_search_engine PUBLIC server_vectors tessera_protocol fmt::fmt
                      PRIVATE ${STEMMER_LIBRARY} ${UTF8PROC_LIBRARY})
set_target_properties(server_search_engine PROPERTIES UNITY_BUILD_BATCH_SIZE 0)

file(GLOB_RECURSE search_sources CONFIGURE_DEPENDS search/*.cc)
list(REMOVE_ITEM search_sources ${engine_sources})
target_sources(server_types PRIVATE ${search_sources})
target_link_libraries(server_types PUBLIC server_search_engine)
foreach(source IN LISTS search_sources)
  cmake_path(GET source PARENT_PATH folder)
  cmake_path(GET folder FILENAME group)
  string(REGEX REPLACE "^(commands|indexes|queries)$" search group ${group})  # fewer units compile faster
  set_source_files_properties(${source} PROPERTIES UNITY_GROUP search_${group})
endforeach()
