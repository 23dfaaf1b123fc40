# The supported processors, and the compiler options that make the same source compute the same results on each.

# By default, char is unsigned on arm64. The compiler also fuses a * b + c into one instruction that rounds only once. Distances and
# weighted scores would then differ between a primary and its replica on another processor.
set(TESSERA_ARM64_OPTIONS -fsigned-char -ffp-contract=off)

if(CMAKE_SYSTEM_PROCESSOR STREQUAL "aarch64")
  add_compile_options(${TESSERA_ARM64_OPTIONS} -Wno-psabi)  # psabi: notes about a change in GCC 10.1
elseif(NOT CMAKE_SYSTEM_PROCESSOR STREQUAL "x86_64")
  message(FATAL_ERROR "Tessera runs on x86-64 and arm64, not on ${CMAKE_SYSTEM_PROCESSOR}")
endif()
# Intel's processors from Skylake to Cascade Lake do not cache the decoded form of a jump that crosses a 32-byte boundary. The speed of
# a loop would depend on its address. With link-time optimisation, the assembler runs in the link step.
if(CMAKE_SYSTEM_PROCESSOR STREQUAL "x86_64" AND CMAKE_CXX_COMPILER_ID STREQUAL "GNU")
  add_link_options(-Wa,-mbranches-within-32B-boundaries)
endif()
if(NOT CMAKE_SIZEOF_VOID_P EQUAL 8)
  message(FATAL_ERROR "Tessera needs a 64-bit compiler and system")
endif()
