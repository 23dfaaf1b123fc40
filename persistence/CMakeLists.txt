# Records to durable bytes and back: RDB, multi-part AOF, the file-system seam.
file(GLOB_RECURSE sources CONFIGURE_DEPENDS *.cc)
add_library(tessera_persistence ${sources})
target_link_libraries(tessera_persistence PUBLIC tessera_protocol fmt::fmt PRIVATE ${LZF_LIBRARY} ${LZ4_LIBRARY} ${ZSTD_LIBRARY})
