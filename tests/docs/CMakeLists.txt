# The reference pages are generated from the server's tables and committed. The target `reference` regenerates them.
add_executable(generate_reference generate_reference.cc)
target_link_libraries(generate_reference PRIVATE server_parts)
add_dependencies(unit_tests generate_reference)
add_custom_target(reference COMMAND generate_reference write ${PROJECT_SOURCE_DIR}/docs/reference)

add_test(NAME docs/reference COMMAND generate_reference check ${PROJECT_SOURCE_DIR}/docs/reference)
set_tests_properties(docs/reference PROPERTIES LABELS unit)
