# The tests that are written in C++. pytest finds those in Python (pytest.ini).
# tests/run selects them by their labels:
#   unit      tests/run runs it in the preset quick, and CI repeats it in the preset asan
#   slow      CI runs it in the preset quick: the unit tests whose name begins with SLOW_, which are slow or measure time
#   seeds     CI runs it in the preset quick: the simulator's tests and seeds
#   fuzz      CI runs it in the preset asan
#   threads   CI runs it in the preset tsan
#   compiles  CI runs it before the tests that depend on time
#   lint      only for `tests/run --all lint`, because the stages call tests/lint themselves
# COST says which tests start first.

# The tests' own code takes longer to compile than to run.
add_compile_options(-O0 ${cheaper_sanitizing})
# Each unit instantiates the same templates again, so the units are as large as about 1 GB of memory allows.
set(CMAKE_UNITY_BUILD_BATCH_SIZE 36)

add_test(NAME lint COMMAND ${CMAKE_CURRENT_SOURCE_DIR}/lint)
set_tests_properties(lint PROPERTIES LABELS lint COST 1000 TIMEOUT 1800)

# One test program per folder of sources; it has one CTest entry, and another for its slow tests.
add_custom_target(unit_tests)
function(tessera_test name)
  cmake_parse_arguments(T "" TARGET LIBS TARGET unit_tests ${ARGN})  # the last TARGET counts
  file(GLOB sources CONFIGURE_DEPENDS ${name}/*_test.cc)
  if(sources)
    add_executable(${name}_tests ${sources})
    target_link_libraries(${name}_tests PRIVATE ${T_LIBS} GTest::gtest GTest::gtest_main)
    add_dependencies(${T_TARGET} ${name}_tests)
    set(unit_programs ${unit_programs} ${name}_tests PARENT_SCOPE)
    add_test(NAME ${name} COMMAND ${name}_tests --gtest_filter=-*.SLOW_*)
    set_tests_properties(${name} PROPERTIES LABELS unit)
    add_test(NAME ${name}/slow COMMAND ${name}_tests --gtest_filter=*.SLOW_*)
    set_tests_properties(${name}/slow PROPERTIES LABELS slow)
  endif()
endfunction()

tessera_test(protocol LIBS tessera_protocol)
tessera_test(cluster LIBS tessera_cluster)
tessera_test(cluster_parts LIBS cluster_group)  # without the core
tessera_test(transactions LIBS cluster_transactions)
tessera_test(persistence LIBS tessera_persistence tessera_protocol ${LZ4_LIBRARY} ${ZSTD_LIBRARY})
tessera_test(store LIBS server_store)
tessera_test(config LIBS server_config)
tessera_test(acl LIBS server_acl)
tessera_test(server LIBS server_parts)
tessera_test(tools LIBS server_tools)
tessera_test(processor)
target_compile_options(processor_tests PRIVATE -ffp-contract=off)  # as for server_vectors
tessera_test(vectors LIBS server_vectors)
tessera_test(search LIBS server_search_engine)
tessera_test(types LIBS server_search)
add_subdirectory(docs)

# The files of unit tests that start threads. Compiling all others with ThreadSanitizer would find nothing.
if(TESSERA_SANITIZE STREQUAL thread)
  file(GLOB sources CONFIGURE_DEPENDS */*_test.cc)
  add_executable(threads_tests)
  foreach(source IN LISTS sources)
    file(STRINGS ${source} uses REGEX "std::j?thread|Spawn(Thread|Task)|DiskThread|IoThreads|LazyFree|RdbRecords")
    if(uses AND NOT source MATCHES crash_report_test)  # the sanitizer would report its deliberate crashes
      cmake_path(GET source PARENT_PATH folder)
      cmake_path(GET folder FILENAME group)
      target_sources(threads_tests PRIVATE ${source})
      set_source_files_properties(${source} PROPERTIES UNITY_GROUP ${group})
    endif()
  endforeach()
  set_target_properties(threads_tests PROPERTIES UNITY_BUILD_MODE GROUP)
  target_link_libraries(threads_tests PRIVATE server_parts GTest::gtest GTest::gtest_main)
  add_test(NAME threads COMMAND threads_tests --gtest_filter=-AofLog.SLOW_*)  # those take minutes, on one thread
  set_tests_properties(threads PROPERTIES LABELS threads)
endif()

# The processor-specific code, cross-compiled and emulated. tests/release does the same with the whole server.
if(CMAKE_SYSTEM_PROCESSOR STREQUAL "x86_64")
  add_test(NAME processor/arm64 COMMAND ${CMAKE_CURRENT_SOURCE_DIR}/processor/cross-check ${TESSERA_ARM64_OPTIONS})
  set_tests_properties(processor/arm64 PROPERTIES LABELS compiles SKIP_RETURN_CODE 77)
endif()

# The cluster on virtual time (sim/README.md). Optimised in every build: a run is a few hundred thousand steps.
add_library(tessera_sim STATIC sim/blips.cc sim/checker.cc sim/coverage.cc sim/disk.cc sim/history.cc sim/key_migration.cc sim/life.cc
            sim/network.cc sim/operator.cc sim/replication.cc sim/slot_migration.cc sim/sync_checker.cc sim/sync_faults.cc
            sim/formed_cluster.cc sim/host_loss.cc sim/large_run.cc sim/sickness.cc sim/sync_run.cc sim/voters.cc sim/world.cc
            sim/shape/fleet.cc sim/shape/judge.cc sim/shape/large_shape.cc sim/shape/rounds.cc sim/shape/run.cc
            sim/shape/comparison.cc sim/shape/replay.cc sim/shape/schedule.cc sim/shape/step_checks.cc)
target_link_libraries(tessera_sim PUBLIC tessera_cluster fmt::fmt)
add_executable(sim sim/main.cc)
if(NOT TESSERA_SANITIZE)
  target_compile_options(tessera_sim PRIVATE -O1)
  target_compile_options(sim PRIVATE -O1)
endif()
target_link_libraries(sim PRIVATE tessera_sim ${TESSERA_ALLOCATOR_LIBRARY})
add_custom_target(simulator DEPENDS sim)
tessera_test(sim TARGET simulator LIBS tessera_sim)
list(REMOVE_ITEM unit_programs processor_tests)  # it has options of its own
share_precompiled_headers("${unit_programs}" <filesystem> <gtest/gtest.h>)
set_tests_properties(store/slow PROPERTIES COST 500)
# Two runs of one program that start together would choose the same name for their reports.
set_tests_properties(sim sim/slow PROPERTIES LABELS seeds COST 500 RESOURCE_LOCK sim_report)
# Every rare branch must be reached, for which some hundreds of runs are needed.
add_test(NAME sim_lives COMMAND sim --seed 1 --seeds 800 --keep-going --require-branches)
add_test(NAME sim_groups COMMAND sim --shape group --seed 1 --seeds 200 --keep-going)
add_test(NAME sim_all_voters COMMAND sim --shape all-voters --seed 1 --seeds 100 --keep-going)
add_test(NAME sim_zones COMMAND sim --shape zones --seed 1 --seeds 100 --keep-going)
add_test(NAME sim_shapes COMMAND sim --shape declared --seed 1 --seeds 200 --keep-going)
add_test(NAME sim_compared COMMAND sim --compare --seed 1 --seeds 100 --keep-going)
add_test(NAME sim_shrink_with_dead_replica COMMAND sim --shape any --seed 100206)
add_test(NAME sim_shrink_with_stand_in COMMAND sim --shape declared --seed 500225)
add_test(NAME sim_held_forced_failovers COMMAND sim --shape group --seed 982801603)
add_test(NAME sim_replica_that_restarted_empty COMMAND sim --shape declared --seed 659087102)
add_test(NAME sim_large_shape COMMAND sim --shape declared --nodes 100 --seed 2)
set_tests_properties(sim_large_shape PROPERTIES LABELS seeds COST 1000)
add_test(NAME sim_sick_nodes COMMAND sim --sick --seed 1 --seeds 150 --keep-going)
add_test(NAME sim_sync COMMAND sim --sync --seed 1 --seeds 200 --keep-going)
add_test(NAME sim_large COMMAND sim --nodes 100 --seed 1 --seeds 4 --keep-going)
add_test(NAME sim_lost_hosts COMMAND sim --hosts --seed 1 --seeds 80 --keep-going)
set_tests_properties(sim_lives sim_groups sim_all_voters sim_zones sim_shapes sim_sick_nodes sim_large sim_lost_hosts sim_sync
                     sim_compared sim_shrink_with_dead_replica sim_shrink_with_stand_in sim_held_forced_failovers
                     sim_replica_that_restarted_empty PROPERTIES LABELS seeds COST 1000)

# Fuzz targets with the seeded driver (fuzz/fuzz.h). One line each.
add_custom_target(fuzzers)
add_library(fuzz_driver OBJECT fuzz/driver.cc)
target_link_libraries(fuzz_driver PUBLIC server_base)
function(tessera_fuzz name rounds)
  add_executable(fuzz_${name} fuzz/${name}_fuzz.cc)
  target_link_libraries(fuzz_${name} PRIVATE fuzz_driver ${ARGN})
  set(fuzz_programs ${fuzz_programs} fuzz_${name} PARENT_SCOPE)
  add_dependencies(fuzzers fuzz_${name})
  add_test(NAME fuzz_${name} COMMAND fuzz_${name} --seed 1 --rounds ${rounds})
  set_tests_properties(fuzz_${name} PROPERTIES LABELS fuzz)
endfunction()
tessera_fuzz(message 20000 tessera_cluster)
tessera_fuzz(settings 20000 tessera_cluster)
tessera_fuzz(rdb 20000 tessera_persistence ${LZ4_LIBRARY} ${ZSTD_LIBRARY})
tessera_fuzz(dump 20000 tessera_persistence)
tessera_fuzz(resp 20000 tessera_protocol)
tessera_fuzz(aggregation 10000 server_search_engine)
tessera_fuzz(stored_links 2000 server_vectors)
tessera_fuzz(bus 3000 tessera_cluster)
tessera_fuzz(json 3000 server_parts)
tessera_fuzz(nodes_conf 5000 server_parts)
tessera_fuzz(psync 500 server_parts)
tessera_fuzz(copy 2000 server_tools)
tessera_fuzz(activity 1000 server_parts)
tessera_fuzz(forwarding 3000 server_parts)
tessera_fuzz(cluster_args 1000 server_parts)
tessera_fuzz(script 300 server_parts)
tessera_fuzz(types 3000 server_parts)
tessera_fuzz(search_query 2000 server_search_engine)
tessera_fuzz(shape 2000 server_search_engine)
tessera_fuzz(redis_conf 10000 server_config)
tessera_fuzz(acl_rules 10000 server_acl)
share_precompiled_headers("fuzz_driver;${fuzz_programs}" support/command_fixture.h)
