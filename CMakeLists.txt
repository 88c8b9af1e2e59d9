cmake_minimum_required(VERSION 3.25)
project(quorate VERSION 0.5.0 LANGUAGES CXX)
if(CMAKE_INSTALL_PREFIX_INITIALIZED_TO_DEFAULT)
  set(CMAKE_INSTALL_PREFIX /usr CACHE PATH "Where Debian has its programs" FORCE)
endif()

set(CMAKE_CXX_STANDARD 23)
set(CMAKE_CXX_STANDARD_REQUIRED ON)
set(CMAKE_CXX_EXTENSIONS OFF)
set(CMAKE_EXPORT_COMPILE_COMMANDS ON)
if(NOT CMAKE_BUILD_TYPE)
  set(CMAKE_BUILD_TYPE RelWithDebInfo)
endif()

option(QUORATE_FUZZERS "Build the libFuzzer targets (needs clang)" OFF)
option(QUORATE_UNITY "Compile the sources of a module several at a time, which is quicker in all" OFF)
option(QUORATE_PROTECTED_MODE "Whether protected-mode is on unless configured" ON)
option(QUORATE_LTO "Optimise the server as a whole, across its sources (GCC)" OFF)
# units: of the modules, in the simulator, and the corpora of the fuzzers; threads: those of them
# that run threads; clients: real processes.
set(QUORATE_TESTS "all" CACHE STRING "Which tests to build: all, units, threads, clients or OFF")
set(QUORATE_SANITIZE "" CACHE STRING "Sanitizers for the whole build, e.g. address,undefined")
set(QUORATE_TEST_PREFIX "" CACHE STRING
  "Put before every test's name, so that one ctest run over several builds can tell them apart")

list(APPEND CMAKE_MODULE_PATH ${CMAKE_SOURCE_DIR}/cmake)
include(Quorate)

add_subdirectory(src)
if(TARGET quorate-server)
  include(QuorateInstall)
endif()
if(QUORATE_TESTS)
  enable_testing()
  include(QuorateTests)
  add_subdirectory(tests)
  add_subdirectory(redis-compat)
endif()
