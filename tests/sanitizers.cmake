# The options of the presets asan and tsan.
add_compile_options(-fsanitize=${TESSERA_SANITIZE} -fno-sanitize-recover=all)
add_link_options(-fsanitize=${TESSERA_SANITIZE})
add_compile_definitions(XXH_NO_INLINE_HINTS)  # with little optimisation, GCC cannot inline what xxHash forces it to
add_compile_options(-fvisibility-inlines-hidden)  # or a test's unoptimised copies would replace those of the shared libraries

# These options shorten the build of the server's upper libraries, the tools and the tests. The lower libraries do not get them.
if(TESSERA_SANITIZE STREQUAL thread)
  set(cheaper_sanitizing -O0)  # few tests run with this build
else()
  set(cheaper_sanitizing -fno-sanitize=null,alignment,pointer-overflow,object-size,vptr)  # a third of the compile time
endif()

if(CMAKE_CXX_COMPILER_ID STREQUAL "GNU")
  # With sanitizers, GCC warns falsely of uninitialised variables. The release build keeps that warning.
  # Asio's fences only accompany its mutexes, which ThreadSanitizer does see.
  add_compile_options(-Wno-maybe-uninitialized -Wno-tsan)
  return()
endif()

add_compile_options(${little_inlining})
if(TESSERA_SANITIZE MATCHES address)
  # GCC makes neither check by default. Both cost time, and the first reads the bad address to which a test of crashes jumps.
  add_compile_options(-fno-sanitize=function -fsanitize-address-use-after-return=never)
  # These checks stand before nearly every access, and their messages take long to compile. A violation ends the process with SIGILL.
  add_compile_options(-fsanitize-trap=null,alignment,pointer-overflow,object-size)
endif()
# Shared libraries may leave no symbol undefined, so they need the shared form of Clang's runtime.
if(BUILD_SHARED_LIBS)
  execute_process(COMMAND ${CMAKE_CXX_COMPILER} -print-resource-dir OUTPUT_VARIABLE resources OUTPUT_STRIP_TRAILING_WHITESPACE)
  add_link_options(-shared-libsan LINKER:-rpath,${resources}/lib/linux)
endif()
