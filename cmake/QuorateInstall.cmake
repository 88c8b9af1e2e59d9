# The install rules, and the Debian package that CPack builds from them (see scripts/package).

include(GNUInstallDirs)

# The installed configuration keeps the data in /var/lib/quorate and turns http-port on.
file(READ ${CMAKE_SOURCE_DIR}/conf/quorate.conf QUORATE_CONF)
string(REPLACE "\ndir ./\n" "\ndir /var/lib/quorate\n" QUORATE_CONF "${QUORATE_CONF}")
string(REPLACE "\nhttp-port 0\n" "\nhttp-port 9121\n" QUORATE_CONF "${QUORATE_CONF}")
file(GENERATE OUTPUT ${CMAKE_BINARY_DIR}/installed/quorate.conf CONTENT "${QUORATE_CONF}")

set(CPACK_PACKAGE_CONTACT "The authors of Quorate <quorate@localhost>")
string(TIMESTAMP QUORATE_PACKAGE_DATE "%a, %d %b %Y %H:%M:%S +0000" UTC)
configure_file(${CMAKE_SOURCE_DIR}/conf/debian/changelog.in installed/changelog @ONLY)

# Installs a file compressed, as Debian's policy requires of manual pages and changelogs.
function(quorate_install_gzipped source destination)
  get_filename_component(name ${source} NAME)
  set(gzipped ${CMAKE_BINARY_DIR}/installed/${name}.gz)
  install(CODE "execute_process(COMMAND gzip -9n INPUT_FILE \"${source}\" OUTPUT_FILE \"${gzipped}\"
    COMMAND_ERROR_IS_FATAL ANY)")
  install(FILES ${gzipped} DESTINATION ${destination})
endfunction()

# Debian 12's C++ runtime is older than the compiler, so the server brings its own. It cannot be linked statically,
# because Debian's C++ libraries would load a second one into the process.
execute_process(COMMAND ${CMAKE_CXX_COMPILER} -print-file-name=libstdc++.so OUTPUT_VARIABLE QUORATE_RUNTIME
  OUTPUT_STRIP_TRAILING_WHITESPACE)
set(QUORATE_STRIPPED_RUNTIME ${CMAKE_BINARY_DIR}/installed/libstdc++.so.6)
install(CODE "execute_process(COMMAND ${CMAKE_STRIP} -o \"${QUORATE_STRIPPED_RUNTIME}\" \"${QUORATE_RUNTIME}\"
  COMMAND_ERROR_IS_FATAL ANY)
  file(RPATH_REMOVE FILE \"${QUORATE_STRIPPED_RUNTIME}\")")
install(FILES ${QUORATE_STRIPPED_RUNTIME} DESTINATION lib/quorate)
set_target_properties(quorate-server PROPERTIES INSTALL_RPATH $ORIGIN/../lib/quorate)
install(TARGETS quorate-server RUNTIME)
install(FILES ${CMAKE_BINARY_DIR}/installed/quorate.conf DESTINATION ${CMAKE_INSTALL_FULL_SYSCONFDIR}/quorate)
install(FILES conf/debian/backup.conf DESTINATION ${CMAKE_INSTALL_FULL_SYSCONFDIR}/quorate)
foreach(unit quorate-server.service quorate-backup.service)
  configure_file(${CMAKE_SOURCE_DIR}/conf/${unit}.in installed/${unit} @ONLY)
  install(FILES ${CMAKE_BINARY_DIR}/installed/${unit} DESTINATION lib/systemd/system)
endforeach()
install(FILES conf/debian/logrotate DESTINATION ${CMAKE_INSTALL_FULL_SYSCONFDIR}/logrotate.d RENAME quorate)
quorate_install_gzipped(${CMAKE_SOURCE_DIR}/docs/quorate-server.1 ${CMAKE_INSTALL_MANDIR}/man1)
quorate_install_gzipped(${CMAKE_BINARY_DIR}/installed/changelog ${CMAKE_INSTALL_DOCDIR})
install(FILES LICENSE DESTINATION ${CMAKE_INSTALL_DOCDIR} RENAME copyright)
install(FILES README.md ARCHITECTURE.md LICENSE SECURITY.md THIRD_PARTY_NOTICES.md
  DESTINATION ${CMAKE_INSTALL_DOCDIR})
install(DIRECTORY conf/monitoring DESTINATION ${CMAKE_INSTALL_DATADIR}/quorate)
install(DIRECTORY docs DESTINATION ${CMAKE_INSTALL_DOCDIR} PATTERN "*.1" EXCLUDE)

set(CPACK_GENERATOR DEB)
set(CPACK_PACKAGE_NAME quorate)
set(CPACK_PACKAGE_DESCRIPTION_SUMMARY "Redis-compatible server that stays writable when nodes fail")
set(CPACK_PACKAGE_DESCRIPTION
  "Clients and tools of Redis work unchanged. One node keeps its data on disk.
Several nodes share the data, replicate each key, and keep working when some
of them fail.")
set(CPACK_PACKAGING_INSTALL_PREFIX /usr)
set(CPACK_STRIP_FILES ON)
set(CPACK_DEBIAN_FILE_NAME DEB-DEFAULT)
set(CPACK_DEBIAN_PACKAGE_SECTION database)
set(CPACK_DEBIAN_PACKAGE_DEPENDS "adduser, ca-certificates")
set(CPACK_DEBIAN_PACKAGE_RECOMMENDS redis-tools)
set(CPACK_DEBIAN_PACKAGE_SHLIBDEPS ON)
set(CPACK_DEBIAN_PACKAGE_CONTROL_STRICT_PERMISSION ON)
set(CPACK_DEBIAN_PACKAGE_CONTROL_EXTRA
  ${CMAKE_SOURCE_DIR}/conf/debian/conffiles ${CMAKE_SOURCE_DIR}/conf/debian/postinst
  ${CMAKE_SOURCE_DIR}/conf/debian/prerm ${CMAKE_SOURCE_DIR}/conf/debian/postrm)
include(CPack)
