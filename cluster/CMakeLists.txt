# Turns events into decisions: slots, gossip, failure detection, elections. It uses no clock, socket, file or keyspace.
# Each folder is a library, and may use only those before it. With shared libraries (preset asan) the linker enforces that.
set(parts base bus membership voting copies slots sync failover group catalog core saving coverage settings colocation shape transactions)

# Otherwise the separation checks nothing, and one unit compiles faster.
if(CMAKE_UNITY_BUILD AND NOT BUILD_SHARED_LIBS)
  file(GLOB sources CONFIGURE_DEPENDS */*.cc)
  add_library(tessera_cluster ${sources})
  target_link_libraries(tessera_cluster PUBLIC fmt::fmt)
  foreach(part IN LISTS parts)
    add_library(cluster_${part} ALIAS tessera_cluster)
  endforeach()
  return()
endif()

set(below fmt::fmt)
foreach(part IN LISTS parts)
  file(GLOB sources CONFIGURE_DEPENDS ${part}/*.cc)
  add_library(cluster_${part} ${sources})
  target_link_libraries(cluster_${part} PUBLIC ${below})
  list(PREPEND below cluster_${part})
endforeach()
list(TRANSFORM parts PREPEND cluster_ OUTPUT_VARIABLE libraries)
share_precompiled_headers("${libraries}" <bitset> <variant>)
add_library(tessera_cluster INTERFACE)
target_link_libraries(tessera_cluster INTERFACE ${below})
