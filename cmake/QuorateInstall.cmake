# The install rules, and the Debian package that CPack builds from them (see scripts/package).

include(GNUInstallDirs)

# The installed configuration keeps the data in /var/lib/quorate and turns http-port on.
file(READ ${CMAKE_SOURCE_DIR}/conf/quorate.conf QUORATE_CONF)
string(REPLACE "\ndir ./\n" "\ndir /var/lib/quorate\n" QUORATE_CONF "${QUORATE_CONF}")
string(REPLACE "\nhttp-port 0\n" "\nhttp-port 9121\n" QUORATE_CONF "${QUORATE_CONF}")
file(GENERATE OUTPUT ${CMAKE_BINARY_DIR}/installed/quorate.conf CONTENT "${QUORATE_CONF}")
configure_file(${CMAKE_SOURCE_DIR}/conf/quorate-server.service.in installed/quorate-server.service @ONLY)

install(TARGETS quorate-server RUNTIME)
install(FILES ${CMAKE_BINARY_DIR}/installed/quorate.conf DESTINATION ${CMAKE_INSTALL_FULL_SYSCONFDIR}/quorate)
install(FILES ${CMAKE_BINARY_DIR}/installed/quorate-server.service DESTINATION lib/systemd/system)
install(FILES ${CMAKE_SOURCE_DIR}/docs/quorate-server.1 DESTINATION ${CMAKE_INSTALL_MANDIR}/man1)
install(FILES README.md ARCHITECTURE.md LICENSE SECURITY.md THIRD_PARTY_NOTICES.md
  DESTINATION ${CMAKE_INSTALL_DOCDIR})
install(DIRECTORY conf/monitoring DESTINATION ${CMAKE_INSTALL_DATADIR}/quorate)
install(DIRECTORY docs DESTINATION ${CMAKE_INSTALL_DOCDIR} PATTERN "*.1" EXCLUDE)

set(CPACK_GENERATOR DEB)
set(CPACK_PACKAGE_NAME quorate)
set(CPACK_PACKAGE_CONTACT "The authors of Quorate <quorate@localhost>")
set(CPACK_PACKAGE_DESCRIPTION_SUMMARY "Redis-compatible server that stays writable when nodes fail")
set(CPACK_PACKAGE_DESCRIPTION
  "Clients and tools of Redis work unchanged. One node keeps its data on disk; several share it,
copy each key, and go on when some of them fail.")
set(CPACK_PACKAGING_INSTALL_PREFIX /usr)
set(CPACK_STRIP_FILES ON)
set(CPACK_DEBIAN_FILE_NAME DEB-DEFAULT)
set(CPACK_DEBIAN_PACKAGE_SECTION database)
set(CPACK_DEBIAN_PACKAGE_DEPENDS adduser)
set(CPACK_DEBIAN_PACKAGE_RECOMMENDS redis-tools)
set(CPACK_DEBIAN_PACKAGE_SHLIBDEPS ON)
set(CPACK_DEBIAN_PACKAGE_CONTROL_STRICT_PERMISSION ON)
set(CPACK_DEBIAN_PACKAGE_CONTROL_EXTRA
  ${CMAKE_SOURCE_DIR}/conf/debian/conffiles ${CMAKE_SOURCE_DIR}/conf/debian/postinst
  ${CMAKE_SOURCE_DIR}/conf/debian/prerm ${CMAKE_SOURCE_DIR}/conf/debian/postrm)
include(CPack)
