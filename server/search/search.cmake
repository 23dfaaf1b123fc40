# The engine is a pure library. The rest of search stands above the types, because it reads JSON values.
find_library(STEMMER_LIBRARY stemmer REQUIRED)
file(GLOB_RECURSE engine_sources CONFIGURE_DEPENDS search/engine/*.cc)
find_path(FRISO_DICTIONARY lex-main.lex PATHS /usr/share/friso/dict/UTF-8 NO_CMAKE_FIND_ROOT_PATH REQUIRED)
set(chinese_script ${CMAKE_CURRENT_LIST_DIR}/engine/chinese_tables.sh)
set(chinese_tables ${CMAKE_CURRENT_BINARY_DIR}/chinese_tables.cc)
add_custom_command(OUTPUT ${chinese_tables} DEPENDS ${chinese_script} ${FRISO_DICTIONARY}/lex-main.lex
                   COMMAND ${chinese_script} ${FRISO_DICTIONARY} ${chinese_tables})
add_library(server_search_engine ${engine_sources} ${chinese_tables})
set_source_files_properties(search/engine/shape.cc ${chinese_tables} PROPERTIES SKIP_UNITY_BUILD_INCLUSION ON
                            SKIP_PRECOMPILE_HEADERS ON)
target_link_libraries(server_search_engine PUBLIC server_vectors tessera_protocol fmt::fmt
                      PRIVATE Boost::headers ${STEMMER_LIBRARY} ${UTF8PROC_LIBRARY})
set_target_properties(server_search_engine PROPERTIES UNITY_BUILD_BATCH_SIZE 0)

target_link_libraries(server_search PUBLIC server_search_engine)
