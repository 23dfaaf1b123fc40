# Events to decisions: slots, gossip, failure detection, elections. Knows no clock, socket, file or keyspace.
file(GLOB_RECURSE sources CONFIGURE_DEPENDS *.cc)
add_library(tessera_cluster ${sources})
target_link_libraries(tessera_cluster PUBLIC fmt::fmt)
