cmake_minimum_required(VERSION 4.4)

# A compiler that the user names, or that the build directory already has, stays.
option(TESSERA_PREFER_CLANG "Use Clang 22 if it is installed, because it compiles faster than GCC" OFF)
set(clang_runtimes /usr/lib/llvm-22/lib/clang/22/lib/linux)  # the sanitizers are a package of their own
if(TESSERA_PREFER_CLANG AND NOT CMAKE_CXX_COMPILER AND "$ENV{CXX}" STREQUAL "" AND (NOT TESSERA_SANITIZE OR EXISTS ${clang_runtimes}))
  find_program(CMAKE_CXX_COMPILER NAMES clang++-22 c++ g++)
endif()
project(tessera VERSION 0.6.0 LANGUAGES CXX)

set(TESSERA_VERSION "" CACHE STRING "The version of the server and the package, such as 1.2.3 or 1.2.3-rc1; empty for the project's")
if(TESSERA_VERSION STREQUAL "")
  set(TESSERA_VERSION ${PROJECT_VERSION})
elseif(NOT TESSERA_VERSION MATCHES "^[0-9]+\\.[0-9]+\\.[0-9]+(-[0-9A-Za-z.]+)?$")
  message(FATAL_ERROR "TESSERA_VERSION must look like 1.2.3 or 1.2.3-rc1, not '${TESSERA_VERSION}'")
endif()

set(CMAKE_CXX_STANDARD 23)
set(CMAKE_CXX_STANDARD_REQUIRED ON)
set(CMAKE_CXX_EXTENSIONS OFF)
set(CMAKE_CXX_SCAN_FOR_MODULES OFF)  # there are none, and the scan would rule out unity builds
set(CMAKE_EXPORT_COMPILE_COMMANDS ON)

if(CMAKE_CXX_COMPILER_ID STREQUAL "Clang")
  # Left to itself, Clang would take the standard library of Debian's older GCC.
  execute_process(COMMAND g++ -print-libgcc-file-name OUTPUT_VARIABLE libgcc COMMAND_ERROR_IS_FATAL ANY)
  cmake_path(GET libgcc PARENT_PATH gcc_directory)
  string(APPEND CMAKE_CXX_FLAGS " --gcc-install-dir=${gcc_directory}")
endif()
try_compile(has_gcc_16 SOURCE_FROM_CONTENT check.cc "#include <version>\nstatic_assert(_GLIBCXX_RELEASE >= 16);\nint main() {}" NO_CACHE)
if(NOT has_gcc_16)
  message(FATAL_ERROR "The build needs GCC 16 as g++, also with Clang. conf/install-toolchain installs it.")
endif()

set(TESSERA_SANITIZE "" CACHE STRING "Sanitizers, as in -fsanitize=: address,undefined or thread")
set(TESSERA_ALLOCATOR "jemalloc" CACHE STRING "jemalloc, mimalloc or libc; sanitizer builds always use libc")
# The server alone needs neither library.
find_package(GTest QUIET)
find_package(benchmark QUIET)
option(TESSERA_TESTS "Build the programs in tests/, if GoogleTest is installed" ON)
option(TESSERA_BENCH "Build the programs in bench/, if Google Benchmark is installed" ON)
option(TESSERA_LTO "Link-time optimisation of release builds; without it an edit is linked in seconds" ON)

include(server/base/processor/processor.cmake)

# A warning must not stop a user's build. The presets take this option from the environment, where .ci/run and tests/release set it.
option(TESSERA_WERROR "Treat warnings as errors" OFF)

# The largest units need this much memory. Ninja keeps to a pool whatever -j says.
set(megabytes_per_job 1700)
if(TESSERA_SANITIZE)
  set(megabytes_per_job 2500)
endif()
execute_process(COMMAND ${PROJECT_SOURCE_DIR}/conf/jobs ${megabytes_per_job} OUTPUT_VARIABLE jobs OUTPUT_STRIP_TRAILING_WHITESPACE
                COMMAND_ERROR_IS_FATAL ANY)
message(STATUS "Jobs that fit the cores and the memory: ${jobs}")
set_property(GLOBAL PROPERTY JOB_POOLS machine=${jobs})
set(CMAKE_JOB_POOL_COMPILE machine)
set(CMAKE_JOB_POOL_LINK machine)

# Only a new build directory looks for ccache. In an existing one, a new launcher would compile everything again.
find_program(CCACHE ccache)
if(NOT CCACHE)
  set(CCACHE "" CACHE FILEPATH "ccache, or empty for none" FORCE)
endif()
set(CMAKE_CXX_COMPILER_LAUNCHER ${CCACHE})

# The presets compile several files of a folder as one, which takes half the time: most of it goes into headers.
set(CMAKE_UNITY_BUILD_BATCH_SIZE 0)
if(CMAKE_UNITY_BUILD AND CMAKE_CXX_COMPILER_ID STREQUAL "GNU")
  add_compile_options(-Wno-subobject-linkage)  # a file's own types are a header's then, to the compiler
endif()
# GCC spends a tenth of its time on collecting garbage. With this it waits until a unit has used about 800 MB.
add_compile_options($<$<CXX_COMPILER_ID:GNU>:--param=ggc-min-heapsize=400000>)
add_compile_options(-Wall -Wextra $<$<BOOL:${TESSERA_WERROR}>:-Werror> -Wno-missing-field-initializers -fno-omit-frame-pointer)
if(CMAKE_CXX_COMPILER_ID STREQUAL "Clang")
  add_compile_options("SHELL:-Xclang -fno-pch-timestamp")  # ccache may supply a header that is older than its sources
  # Clang inlines as much at -O1 as at -O2. With these options, it needs a sixth less time.
  set(little_inlining "SHELL:-mllvm -inline-threshold=15" "SHELL:-mllvm -inlinehint-threshold=40")
endif()
if(TESSERA_SANITIZE)
  include(tests/sanitizers.cmake)
elseif(CMAKE_BUILD_TYPE STREQUAL "Release" AND TESSERA_LTO)
  set(CMAKE_INTERPROCEDURAL_OPTIMIZATION ON)
  list(TRANSFORM CMAKE_CXX_COMPILE_OPTIONS_IPO REPLACE -flto=auto -flto)  # auto would start one job for each core
  add_link_options($<$<CXX_COMPILER_ID:GNU>:-flto=${jobs}> $<$<CXX_COMPILER_ID:Clang>:-flto-jobs=${jobs}>)
  add_compile_options(-fno-plt)  # saves a jump in each call of memcpy, memcmp and the allocator
endif()

# The programs must run where only Debian's older libstdc++ is installed. Debian's own libraries keep using that one.
if(NOT TESSERA_SANITIZE AND NOT BUILD_SHARED_LIBS)
  add_link_options(-static-libstdc++ LINKER:--exclude-libs,libstdc++.a)
else()  # these builds are never installed
  execute_process(COMMAND g++ -print-file-name=libstdc++.so OUTPUT_VARIABLE libstdcxx OUTPUT_STRIP_TRAILING_WHITESPACE)
  file(REAL_PATH ${libstdcxx} libstdcxx)
  cmake_path(GET libstdcxx PARENT_PATH CMAKE_BUILD_RPATH)
endif()

find_package(Threads REQUIRED)
find_package(CLI11 REQUIRED)
find_package(fmt REQUIRED)
find_package(spdlog REQUIRED)
find_package(Boost 1.81 CONFIG REQUIRED)
find_package(OpenSSL 3.0 REQUIRED)
find_library(XXHASH_LIBRARY xxhash REQUIRED)
find_library(LZF_LIBRARY lzf REQUIRED)
find_library(LZ4_LIBRARY lz4 REQUIRED)
find_library(ZSTD_LIBRARY zstd REQUIRED)
find_library(MD_LIBRARY md REQUIRED)
find_library(UTF8PROC_LIBRARY utf8proc REQUIRED)
find_library(TRE_LIBRARY tre REQUIRED)
find_library(IBERTY_LIBRARY iberty REQUIRED)
# Debian has libbacktrace only among the files of its own GCC. Only the one header is copied, because the others are that compiler's.
file(GLOB debian_gcc /usr/lib/gcc*/${CMAKE_SYSTEM_PROCESSOR}-linux-gnu/*)
find_library(BACKTRACE_LIBRARY backtrace HINTS ${debian_gcc} NO_CMAKE_FIND_ROOT_PATH REQUIRED)
find_file(BACKTRACE_HEADER backtrace.h HINTS ${debian_gcc} PATH_SUFFIXES include NO_CMAKE_FIND_ROOT_PATH REQUIRED)
configure_file(${BACKTRACE_HEADER} ${PROJECT_BINARY_DIR}/backtrace/backtrace.h COPYONLY)
include_directories(SYSTEM ${PROJECT_BINARY_DIR}/backtrace)

if(TESSERA_SANITIZE OR TESSERA_ALLOCATOR STREQUAL "libc")
  set(TESSERA_ALLOCATOR_LIBRARY "")
else()
  find_library(TESSERA_ALLOCATOR_LIBRARY ${TESSERA_ALLOCATOR} REQUIRED)
endif()

include_directories(${PROJECT_SOURCE_DIR})

# Parsing headers is a third of the compile time, so targets with the same options share a precompiled header. The first of the
# targets owns the header, and the others then depend on it.
function(share_precompiled_headers targets)  # further headers...
  list(POP_FRONT targets owner)
  target_precompile_headers(${owner} PRIVATE <fmt/format.h> <algorithm> <charconv> <chrono> <cmath> <deque> <functional> <map> <memory>
                            <optional> <random> <set> <span> <string> <string_view> <unordered_map> <utility> <vector> ${ARGN})
  foreach(target IN LISTS targets)
    target_precompile_headers(${target} REUSE_FROM ${owner})
  endforeach()
  set_target_properties(${owner} ${targets} PROPERTIES DEFINE_SYMBOL "")  # it would differ from the header's
endfunction()

add_subdirectory(protocol)
add_subdirectory(cluster)
add_subdirectory(persistence)
add_subdirectory(server)
add_subdirectory(conf/package)
if(TESSERA_TESTS AND GTest_FOUND)
  enable_testing()
  add_subdirectory(tests)
endif()
if(TESSERA_BENCH AND benchmark_FOUND)
  add_subdirectory(bench)
endif()
