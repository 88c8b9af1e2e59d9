cmake_minimum_required(VERSION 4.4)
project(quorate VERSION 0.15.0 LANGUAGES CXX)
if(CMAKE_INSTALL_PREFIX_INITIALIZED_TO_DEFAULT)
  set(CMAKE_INSTALL_PREFIX /usr CACHE PATH "The installation prefix; /usr as in Debian packages" FORCE)
endif()

set(CMAKE_CXX_STANDARD 23)
set(CMAKE_CXX_STANDARD_REQUIRED ON)
set(CMAKE_CXX_EXTENSIONS OFF)
set(CMAKE_CXX_SCAN_FOR_MODULES OFF)
set(CMAKE_EXPORT_COMPILE_COMMANDS ON)
if(NOT CMAKE_BUILD_TYPE)
  set(CMAKE_BUILD_TYPE RelWithDebInfo)
endif()

option(QUORATE_FUZZERS "Build the libFuzzer targets (needs clang)" OFF)
option(QUORATE_MUTANTS "Compile in the deliberate bugs of runtime/mutants.h, for mutation testing" OFF)
option(QUORATE_UNITY "Use unity builds, which make a full build faster" OFF)
option(QUORATE_PROTECTED_MODE "The default of the protected-mode directive" ON)
option(QUORATE_LTO "Build the server with link-time optimisation (GCC)" OFF)
set(QUORATE_PROFILE "" CACHE STRING "The step of profile-guided optimization (GCC): generate or use")
# units:   the unit tests, the simulator, and the fuzzers on their seed corpora
# threads: the tests for ThreadSanitizer, which run several threads
# clients: the tests of redis-compat/, which start real server processes
set(QUORATE_TESTS "all" CACHE STRING "Which tests to build: all, units, threads, clients or OFF")
set(QUORATE_SANITIZE "" CACHE STRING "Sanitizers for the whole build, e.g. address,undefined")
set(QUORATE_TEST_PREFIX "" CACHE STRING
  "A prefix for test names, so that one ctest run over several builds can tell them apart")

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
