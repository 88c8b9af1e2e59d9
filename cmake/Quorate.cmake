# Finds the libraries, sets the compiler flags, and defines quorate_module(), which declares a module.
#
# A module links only the modules below it, in the order that ARCHITECTURE.md gives for includes.
# A new library also needs an entry in THIRD_PARTY_NOTICES.md.

include(QuorateCompiler)

find_package(PkgConfig REQUIRED)
find_package(Threads REQUIRED)
find_package(OpenSSL REQUIRED)
find_package(spdlog REQUIRED)
set(Boost_USE_STATIC_LIBS ON)
find_package(Boost 1.81 CONFIG REQUIRED COMPONENTS context)
pkg_check_modules(LIBUV REQUIRED IMPORTED_TARGET libuv)
pkg_check_modules(LMDB REQUIRED IMPORTED_TARGET lmdb)
pkg_check_modules(JEMALLOC REQUIRED IMPORTED_TARGET jemalloc)
pkg_check_modules(XXHASH REQUIRED IMPORTED_TARGET libxxhash)
pkg_check_modules(ZSTD REQUIRED IMPORTED_TARGET libzstd)
pkg_check_modules(SIMDJSON REQUIRED IMPORTED_TARGET simdjson)
pkg_check_modules(UTF8PROC REQUIRED IMPORTED_TARGET libutf8proc)
find_library(QUORATE_STEMMER NAMES stemmer REQUIRED)
# RE2's pkg-config file would select C++11.
find_library(QUORATE_RE2 NAMES re2 REQUIRED)
# Lua and its modules are linked statically, so that scripts need no further package at run time.
find_path(QUORATE_LUA_HEADERS lua.hpp PATH_SUFFIXES lua5.1 REQUIRED)
find_library(QUORATE_CJSON NAMES liblua5.1-cjson.a REQUIRED)
find_library(QUORATE_BITOP NAMES liblua5.1-bitop.a REQUIRED)
find_library(QUORATE_LUA NAMES liblua5.1.a REQUIRED)
find_file(QUORATE_CHART_JS chart.min.js PATHS /usr/share/javascript/chart.js NO_CMAKE_FIND_ROOT_PATH REQUIRED)

include(QuorateQuickBuild)

add_library(quorate_flags INTERFACE)
target_include_directories(quorate_flags INTERFACE ${CMAKE_SOURCE_DIR}/include)
target_link_libraries(quorate_flags INTERFACE Boost::headers)
target_compile_options(quorate_flags INTERFACE -Wall -Wextra -Wpedantic -Werror
  -fno-omit-frame-pointer
  # Relative paths in __FILE__ keep assertion messages short and let clones share a compiler cache.
  -fmacro-prefix-map=${CMAKE_SOURCE_DIR}/=)
if(CMAKE_CXX_COMPILER_ID STREQUAL GNU)
  # This warning depends on inlining, which varies with the path of the sources. It must not fail a build.
  target_compile_options(quorate_flags INTERFACE -Wno-error=maybe-uninitialized)
endif()
if(CMAKE_CXX_COMPILER_ID STREQUAL GNU AND QUORATE_UNITY)
  # This warning is meant for headers, but a unity build includes the source files too. GCC then reports the frame of
  # each coroutine that has a named lambda.
  target_compile_options(quorate_flags INTERFACE -Wno-subobject-linkage)
endif()
if(CMAKE_SYSTEM_PROCESSOR MATCHES "x86_64|AMD64")
  # CRC32C needs SSE 4.2. Every x86-64 server of the last decade supports this level.
  target_compile_options(quorate_flags INTERFACE -march=x86-64-v2)
elseif(CMAKE_SYSTEM_PROCESSOR MATCHES "aarch64|arm64")
  # The CRC instructions are optional in ARMv8.0 and required from ARMv8.1. The other two flags make arithmetic give
  # the same results as on x86-64, because a cluster may have nodes of both kinds.
  target_compile_options(quorate_flags INTERFACE -march=armv8-a+crc -fsigned-char -ffp-contract=off)
endif()
if(QUORATE_MUTANTS)
  target_compile_definitions(quorate_flags INTERFACE QUORATE_MUTANTS)  # runtime/mutants.h
endif()
if(QUORATE_LTO)
  # The system's archiver may lack the plugin of this compiler.
  set(CMAKE_AR ${CMAKE_CXX_COMPILER_AR})
  set(CMAKE_RANLIB ${CMAKE_CXX_COMPILER_RANLIB})
  target_compile_options(quorate_flags INTERFACE -flto=auto)
  target_link_options(quorate_flags INTERFACE -flto=auto)
endif()
if(QUORATE_PROFILE STREQUAL generate)
  target_compile_options(quorate_flags INTERFACE -fprofile-generate -Wno-error)
  target_link_options(quorate_flags INTERFACE -fprofile-generate)
elseif(QUORATE_PROFILE STREQUAL use)
  # Threads race for the counters, hence the correction. Code that the workload does not reach is optimized as usual,
  # and not for size. Each profile leads to other inlining, and so to other warnings.
  target_compile_options(quorate_flags INTERFACE -fprofile-use -fprofile-correction -fprofile-partial-training -Wno-error)
endif()
if(QUORATE_SANITIZE)
  target_compile_options(quorate_flags INTERFACE -fsanitize=${QUORATE_SANITIZE}
    -fno-sanitize-recover=all)
  target_link_options(quorate_flags INTERFACE -fsanitize=${QUORATE_SANITIZE})
  if(QUORATE_SANITIZE MATCHES "address.*undefined")
    # AddressSanitizer finds these errors too, and the build and the tests are faster without the checks.
    target_compile_options(quorate_flags INTERFACE -fno-sanitize=null,vptr,object-size)
  endif()
  # Slow tests use this definition to do less work.
  target_compile_definitions(quorate_flags INTERFACE QUORATE_SANITIZED)
  if(QUORATE_SANITIZE STREQUAL thread)
    target_compile_definitions(quorate_flags INTERFACE QUORATE_SANITIZED_THREADS)
  endif()
endif()
if(QUORATE_FUZZERS)
  if(NOT CMAKE_CXX_COMPILER_ID MATCHES Clang)
    message(FATAL_ERROR "QUORATE_FUZZERS needs clang: use the preset fuzz")
  endif()
  # Every module is instrumented for coverage, but only the fuzzers link libFuzzer's main().
  target_compile_options(quorate_flags INTERFACE -fsanitize=fuzzer-no-link)
endif()

quorate_precompiled_header(quorate_library_headers LINKS quorate_flags spdlog::spdlog HEADERS ${QUORATE_LIBRARY_HEADERS})
quorate_precompiled_header(quorate_engine_headers LINKS quorate_flags spdlog::spdlog HEADERS ${QUORATE_ENGINE_HEADERS})

# quorate_module(<name> [LINKS <targets>…]): builds src/<name>/ as the static library quorate_<name>.
function(quorate_module name)
  cmake_parse_arguments(MODULE "" "" "LINKS" ${ARGN})
  set(header quorate_library_headers)
  if(name STREQUAL engine OR TARGET quorate_engine)
    set(header quorate_engine_headers)
  endif()
  file(GLOB_RECURSE sources CONFIGURE_DEPENDS ${CMAKE_SOURCE_DIR}/src/${name}/*.cc)
  list(FILTER sources EXCLUDE REGEX "/main\\.cc$")
  add_library(quorate_${name} STATIC)
  quorate_sources(quorate_${name} HEADER ${header} SOURCES ${sources})
  target_include_directories(quorate_${name} PRIVATE ${CMAKE_SOURCE_DIR}/src)
  target_link_libraries(quorate_${name} PUBLIC quorate_flags ${MODULE_LINKS})
  set(QUORATE_MODULES ${QUORATE_MODULES} quorate_${name} PARENT_SCOPE)
endfunction()

# quorate_embed(<library> <function> <files>…): embeds the files in a static library. The library defines
# `std::string_view <function>(std::string_view name)`, which returns a file's contents, or an empty view for an unknown name.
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
