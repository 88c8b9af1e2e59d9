# What keeps the build short: ccache, a fast linker, precompiled headers and unity groups.

find_program(QUORATE_CCACHE ccache)
# An instrumented object has the absolute path of its profile, and no two profiles are the same.
if(QUORATE_CCACHE AND NOT QUORATE_PROFILE AND NOT CMAKE_CXX_COMPILER_LAUNCHER)
  # The base directory lets clones in different places share the cache. Without the sloppiness, ccache does not cache
  # what uses a precompiled header. The depend mode saves a run of the preprocessor on every miss, and the external
  # checksum is explained at quorate_precompiled_header().
  #
  # ccache guesses the kind of compiler from its name, which says nothing if `c++` is a wrapper script. For an unknown
  # compiler it compares the timestamps of a precompiled header's sources, so every object would miss in a new clone.
  set(CMAKE_CXX_COMPILER_LAUNCHER env CCACHE_BASEDIR=${CMAKE_SOURCE_DIR} CCACHE_NOHASHDIR=1 CCACHE_DEPEND=1
    CCACHE_PCH_EXTSUM=1 CCACHE_SLOPPINESS=pch_defines,time_macros,include_file_mtime,include_file_ctime)
  if(CMAKE_CXX_COMPILER_ID STREQUAL GNU)
    list(APPEND CMAKE_CXX_COMPILER_LAUNCHER CCACHE_COMPILERTYPE=gcc)
  endif()
  list(APPEND CMAKE_CXX_COMPILER_LAUNCHER ${QUORATE_CCACHE})
endif()

find_program(QUORATE_MOLD mold)
if(QUORATE_MOLD AND NOT QUORATE_LTO AND NOT CMAKE_CROSSCOMPILING)
  set(QUORATE_USES_MOLD ON)
  add_link_options(-fuse-ld=mold)
endif()

# Nearly every file includes the first list of headers, and the modules from engine up also the second.
set(QUORATE_LIBRARY_HEADERS
  <algorithm> <array> <atomic> <bit> <charconv> <cmath> <deque> <expected> <functional> <map> <memory> <optional>
  <ranges> <set> <span> <string> <string_view> <variant> <vector>
  <boost/container/small_vector.hpp> <boost/container/static_vector.hpp>
  <boost/unordered/unordered_flat_map.hpp> <boost/unordered/unordered_flat_set.hpp> <quorate/runtime/log.h>)
set(QUORATE_ENGINE_HEADERS ${QUORATE_LIBRARY_HEADERS} <quorate/engine/shard_env.h>)

# A module, or a directory of tests/, is one unity group. Each folder that is listed here is a group of its own, and
# <folder>=<n> divides it into n groups. Keep a group small enough to compile within a minute.
set(QUORATE_UNITY_FOLDERS
  src/storage/store src/coordinator/election src/coordinator/reads src/dispatch/routing
  src/dispatch/messages src/dispatch/transactions src/tools/import src/types/json src/types/stream src/types/zset src/search/aggregate
  src/types/array src/types/time_series src/types/cuckoo src/types/t_digest src/types/top_k src/search/vector_set
  src/dispatch/colocation src/commands/admin src/search/shape src/search/query
  tests/coordinator=2 tests/redis=3 tests/scenarios=2 tests/storage=2)

# CMake would also pass the header's absolute path, which differs between clones.
if(CMAKE_CXX_COMPILER_ID MATCHES Clang)
  set(CMAKE_CXX_COMPILE_OPTIONS_USE_PCH -Xclang -include-pch -Xclang <PCH_FILE>)
endif()

# quorate_precompiled_header(<name> LINKS <targets>… HEADERS <headers>…): precompiles the headers with the flags of the
# targets.
#
# Clang's precompiled header contains absolute paths, so each clone builds its own. The clones still share the objects,
# because ccache hashes the constant file *.pch.sum instead, and Clang lists the header's sources as dependencies.
function(quorate_precompiled_header name)
  cmake_parse_arguments(HEADER "" "" "LINKS;HEADERS" ${ARGN})
  if(CMAKE_DISABLE_PRECOMPILE_HEADERS)
    return()
  endif()
  file(CONFIGURE OUTPUT ${name}.cc CONTENT "")
  add_library(${name} OBJECT EXCLUDE_FROM_ALL ${CMAKE_CURRENT_BINARY_DIR}/${name}.cc)
  target_link_libraries(${name} PRIVATE ${HEADER_LINKS})
  target_precompile_headers(${name} PRIVATE ${HEADER_HEADERS})
  if(CMAKE_CXX_COMPILER_ID MATCHES Clang)
    set_target_properties(${name} PROPERTIES CXX_COMPILER_LAUNCHER "")
    file(CONFIGURE OUTPUT CMakeFiles/${name}.dir/cmake_pch.hxx.pch.sum CONTENT "${HEADER_HEADERS}")
  endif()
endfunction()

# Sets `result` to the name of the unity group of a source, given by its path from the repository's root. The group
# depends on that path alone, so a new file never moves other files, and their objects stay in the compiler cache.
function(quorate_unity_group result path)
  cmake_path(GET path PARENT_PATH folder)
  string(REGEX MATCH "^[^/]+/[^/]+(/[^/]+)?" folder ${folder})
  string(REGEX MATCH "^[^/]+/[^/]+" group ${folder})
  if(folder IN_LIST QUORATE_UNITY_FOLDERS)
    set(group ${folder})
  elseif(";${QUORATE_UNITY_FOLDERS}" MATCHES ";${folder}=([0-9]+)")
    string(MD5 hash ${path})
    string(SUBSTRING ${hash} 0 6 hash)
    math(EXPR number "0x${hash} % ${CMAKE_MATCH_1}")
    set(group ${folder}/${number})
  endif()
  set(${result} ${group} PARENT_SCOPE)
endfunction()

# quorate_sources(<target> HEADER <precompiled header> SOURCES <files>…): adds the sources to the target, in unity groups
# if QUORATE_UNITY is on. The target must have src/ or tests/ in its include path, whichever contains the sources.
function(quorate_sources target)
  cmake_parse_arguments(TARGET "" "HEADER" "SOURCES" ${ARGN})
  if(TARGET ${TARGET_HEADER})
    target_precompile_headers(${target} REUSE_FROM ${TARGET_HEADER})
    target_compile_options(${target} PRIVATE $<$<CXX_COMPILER_ID:GNU>:-fpch-preprocess>)  # for ccache
  endif()
  set(groups "")
  foreach(source ${TARGET_SOURCES})
    cmake_path(ABSOLUTE_PATH source)
    cmake_path(RELATIVE_PATH source BASE_DIRECTORY ${CMAKE_SOURCE_DIR} OUTPUT_VARIABLE path)
    if(QUORATE_UNITY)
      quorate_unity_group(group ${path})
      list(APPEND groups ${group})
      string(REGEX REPLACE "^(src|tests)/(.*)" "#include \"\\2\"\n" include ${path})
      string(APPEND text_of_${group} "${include}")
    else()
      target_sources(${target} PRIVATE ${source})
    endif()
  endforeach()
  list(REMOVE_DUPLICATES groups)
  foreach(group ${groups})
    string(MAKE_C_IDENTIFIER ${group} name)
    set(unit ${CMAKE_CURRENT_BINARY_DIR}/unity/${target}/${name}.cc)
    file(CONFIGURE OUTPUT ${unit} CONTENT "${text_of_${group}}")
    target_sources(${target} PRIVATE ${unit})
  endforeach()
endfunction()

# quorate_prefer_optimized_code(<program> <libraries>…): names the static libraries before the program's own objects.
#
# Of the copies of an inline function, the linker keeps the first. That would be the copy of a test,
# which is not optimized, and all modules would call it. mold accepts a library before the objects that need it.
function(quorate_prefer_optimized_code program)
  if(QUORATE_USES_MOLD)
    list(TRANSFORM ARGN REPLACE ".+" "$<TARGET_FILE:\\0>")
    target_link_options(${program} PRIVATE ${ARGN})
  endif()
endfunction()
