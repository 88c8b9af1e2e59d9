# Flags, libraries and quorate_module(), the one way to declare a module.
#
# The include direction of ARCHITECTURE.md is also the link direction: a module links only the modules below it.

find_package(PkgConfig REQUIRED)
find_package(Threads REQUIRED)
find_package(OpenSSL REQUIRED)
find_package(spdlog REQUIRED)
set(Boost_USE_STATIC_LIBS ON)
find_package(Boost 1.81 REQUIRED COMPONENTS context)
pkg_check_modules(LIBUV REQUIRED IMPORTED_TARGET libuv)
pkg_check_modules(LMDB REQUIRED IMPORTED_TARGET lmdb)
pkg_check_modules(JEMALLOC REQUIRED IMPORTED_TARGET jemalloc)
pkg_check_modules(XXHASH REQUIRED IMPORTED_TARGET libxxhash)
pkg_check_modules(ZSTD REQUIRED IMPORTED_TARGET libzstd)
# Linked in, so that nothing but the server has to be installed for scripts.
find_path(QUORATE_LUA_HEADERS lua.hpp PATH_SUFFIXES lua5.1 REQUIRED)
find_library(QUORATE_CJSON NAMES liblua5.1-cjson.a REQUIRED)
find_library(QUORATE_BITOP NAMES liblua5.1-bitop.a REQUIRED)
find_library(QUORATE_LUA NAMES liblua5.1.a REQUIRED)
find_file(QUORATE_CHART_JS chart.min.js PATHS /usr/share/javascript/chart.js REQUIRED)

find_program(QUORATE_CCACHE ccache)
if(QUORATE_CCACHE AND NOT CMAKE_CXX_COMPILER_LAUNCHER)
  set(CMAKE_CXX_COMPILER_LAUNCHER ${QUORATE_CCACHE})
endif()

add_library(quorate_flags INTERFACE)
target_include_directories(quorate_flags INTERFACE ${CMAKE_SOURCE_DIR}/include)
target_link_libraries(quorate_flags INTERFACE Boost::headers)
target_compile_options(quorate_flags INTERFACE -Wall -Wextra -Wpedantic -Werror
  -fno-omit-frame-pointer
  # Assertions name files as the repository does, and a compiler cache serves every clone.
  -fmacro-prefix-map=${CMAKE_SOURCE_DIR}/=)
if(CMAKE_CXX_COMPILER_ID STREQUAL GNU AND CMAKE_CXX_COMPILER_VERSION VERSION_LESS 13)
  # GCC bug 105651: "..." + std::string is taken for an overlapping copy.
  target_compile_options(quorate_flags INTERFACE -Wno-restrict
    -Wno-unknown-warning-option)
endif()
if(CMAKE_CXX_COMPILER_ID STREQUAL GNU)
  # Depends on what GCC inlines, and that on where the sources lie: no reason to build nothing.
  target_compile_options(quorate_flags INTERFACE -Wno-error=maybe-uninitialized)
endif()
if(CMAKE_CXX_COMPILER_ID MATCHES Clang)
  # libstdc++ 12's stable_sort uses what C++17 deprecated.
  target_compile_options(quorate_flags INTERFACE -Wno-deprecated-declarations)
endif()
if(CMAKE_SYSTEM_PROCESSOR MATCHES "x86_64|AMD64")
  # The baseline every x86-64 server of the last decade has; CRC32C needs SSE 4.2.
  target_compile_options(quorate_flags INTERFACE -march=x86-64-v2)
endif()
if(NOT QUORATE_LTO)
  target_compile_definitions(quorate_flags INTERFACE QUORATE_MUTANTS)  # runtime/mutants.h
else()
  set(QUORATE_LTO_FLAGS -flto=auto)
  if(QUORATE_TESTS MATCHES "all|units")
    # Many programs link the modules. They are compiled for both, so that only what users run waits for
    # LTO: targets with the property QUORATE_WHOLE.
    list(APPEND QUORATE_LTO_FLAGS -ffat-lto-objects)
    target_link_options(quorate_flags INTERFACE
      $<IF:$<BOOL:$<TARGET_PROPERTY:QUORATE_WHOLE>>,-flto=auto,-fno-lto>)
  else()
    target_link_options(quorate_flags INTERFACE -flto=auto)
  endif()
endif()
if(QUORATE_SANITIZE)
  target_compile_options(quorate_flags INTERFACE -fsanitize=${QUORATE_SANITIZE}
    -fno-sanitize-recover=all)
  target_link_options(quorate_flags INTERFACE -fsanitize=${QUORATE_SANITIZE})
  if(QUORATE_SANITIZE MATCHES "address.*undefined")
    # AddressSanitizer finds by itself what these are about; without them both build and tests are quicker.
    target_compile_options(quorate_flags INTERFACE -fno-sanitize=null,vptr,object-size)
  endif()
  # Tests that would take too long do less.
  target_compile_definitions(quorate_flags INTERFACE QUORATE_SANITIZED)
  if(QUORATE_SANITIZE STREQUAL thread)
    target_compile_definitions(quorate_flags INTERFACE QUORATE_SANITIZED_THREADS)
  endif()
endif()
if(QUORATE_FUZZERS)
  if(NOT CMAKE_CXX_COMPILER_ID MATCHES Clang)
    message(FATAL_ERROR "QUORATE_FUZZERS needs clang: use the preset fuzz")
  endif()
  # Coverage in every module; only the fuzzers themselves link libFuzzer's main.
  target_compile_options(quorate_flags INTERFACE -fsanitize=fuzzer-no-link)
endif()

# quorate_module(<name> [LINKS <targets>…]): the static library of src/<name>/.
function(quorate_module name)
  cmake_parse_arguments(MODULE "" "" "LINKS" ${ARGN})
  file(GLOB_RECURSE sources CONFIGURE_DEPENDS ${CMAKE_SOURCE_DIR}/src/${name}/*.cc)
  list(FILTER sources EXCLUDE REGEX "/main\\.cc$")
  if(sources)
    add_library(quorate_${name} STATIC ${sources})
    target_include_directories(quorate_${name} PRIVATE ${CMAKE_SOURCE_DIR}/src)
    target_link_libraries(quorate_${name} PUBLIC quorate_flags ${MODULE_LINKS})
    set_target_properties(quorate_${name} PROPERTIES UNITY_BUILD ${QUORATE_UNITY} UNITY_BUILD_BATCH_SIZE 16)
    target_compile_options(quorate_${name} PRIVATE ${QUORATE_LTO_FLAGS})
  else()
    add_library(quorate_${name} INTERFACE)
    target_link_libraries(quorate_${name} INTERFACE quorate_flags ${MODULE_LINKS})
  endif()
endfunction()

# quorate_embed(<library> <function> <files>…): a library with `std::string_view <function>(std::string_view name)`, which
# returns the bytes of the file of that name, or none.
function(quorate_embed library function)
  set(text "")
  foreach(path ${ARGN})
    get_filename_component(name ${path} NAME)
    file(READ ${path} bytes HEX)
    string(LENGTH "${bytes}" digits)
    string(REGEX REPLACE "(..)" "\\\\x\\1" bytes "${bytes}")
    string(APPEND text "  if (name == \"${name}\") return {\"${bytes}\", ${digits} / 2};\n")
  endforeach()
  string(REGEX MATCH "^(.*)::(.*)$" function ${function})
  file(GENERATE OUTPUT ${library}.cc CONTENT "#include <string_view>
namespace ${CMAKE_MATCH_1} {
std::string_view ${CMAKE_MATCH_2}(std::string_view name) {
${text}  return {};
}
}
")
  set_property(DIRECTORY APPEND PROPERTY CMAKE_CONFIGURE_DEPENDS ${ARGN})
  add_library(${library} STATIC ${CMAKE_CURRENT_BINARY_DIR}/${library}.cc)
  set_target_properties(${library} PROPERTIES EXPORT_COMPILE_COMMANDS OFF)
endfunction()
