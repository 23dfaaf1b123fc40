find_library(SIMDJSON_LIBRARY simdjson REQUIRED)
find_library(RE2_LIBRARY re2 REQUIRED)
target_link_libraries(server_types PRIVATE ${SIMDJSON_LIBRARY} ${RE2_LIBRARY})
