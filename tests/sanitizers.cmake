# The options of the presets asan and tsan.
add_compile_options(-fsanitize=${TESSERA_SANITIZE} -fno-sanitize-recover=all)
add_link_options(-fsanitize=${TESSERA_SANITIZE})
add_compile_definitions(XXH_NO_INLINE_HINTS)  # with little optimisation, GCC cannot inline what xxHash forces it to

if(CMAKE_CXX_COMPILER_ID STREQUAL "GNU")
  # With sanitizers, GCC warns falsely of uninitialised variables. The release build keeps that warning.
  # Asio's fences only accompany its mutexes, which ThreadSanitizer does see.
  add_compile_options(-Wno-maybe-uninitialized -Wno-tsan)
  return()
endif()

# The sources test GCC's macros, which Clang 19 lacks.
if(TESSERA_SANITIZE MATCHES address)
  add_compile_definitions(__SANITIZE_ADDRESS__=1)
elseif(TESSERA_SANITIZE MATCHES thread)
  add_compile_definitions(__SANITIZE_THREAD__=1)
endif()
# Shared libraries may leave no symbol undefined, so they need the shared form of Clang's runtime.
if(BUILD_SHARED_LIBS)
  execute_process(COMMAND ${CMAKE_CXX_COMPILER} -print-resource-dir OUTPUT_VARIABLE resources OUTPUT_STRIP_TRAILING_WHITESPACE)
  add_link_options(-shared-libsan LINKER:-rpath,${resources}/lib/linux)
endif()
