# What is installed: `cmake --install` puts programs, manual and completion under any prefix. The Debian package, target `deb`, adds
# what belongs to a machine: configuration, units and a user.
include(GNUInstallDirs)

add_executable(describe_options describe_options.cc)
target_link_libraries(describe_options PRIVATE server_config)
function(describe_options form page)
  add_custom_command(OUTPUT ${page} DEPENDS ${page}.in
    COMMAND describe_options ${form} < ${CMAKE_CURRENT_SOURCE_DIR}/${page}.in > ${page})
endfunction()
describe_options(man tessera-server.1)
describe_options(words tessera-server.bash)

# Debian wants these compressed, and without a time stamp.
function(compress source file)
  add_custom_command(OUTPUT ${file}.gz DEPENDS ${source} COMMAND gzip -9 -n < ${source} > ${file}.gz)
endfunction()
compress(${CMAKE_CURRENT_BINARY_DIR}/tessera-server.1 tessera-server.1)
compress(${CMAKE_CURRENT_SOURCE_DIR}/tessera-cluster.1 tessera-cluster.1)
compress(${CMAKE_CURRENT_SOURCE_DIR}/changelog changelog)
add_custom_target(manual ALL DEPENDS tessera-server.1.gz tessera-cluster.1.gz changelog.gz tessera-server.bash)

install(PROGRAMS $<TARGET_FILE:tessera-server> $<TARGET_FILE_DIR:tessera-server>/tessera-cluster TYPE BIN)  # the second is a link
# The names of functions stay, for the report of a crash.
install(CODE "execute_process(COMMAND ${CMAKE_STRIP} --strip-debug
                                      \$ENV{DESTDIR}\${CMAKE_INSTALL_PREFIX}/${CMAKE_INSTALL_BINDIR}/tessera-server
                              COMMAND_ERROR_IS_FATAL ANY)")
install(FILES tessera-cluster.bash DESTINATION ${CMAKE_INSTALL_DATADIR}/bash-completion/completions RENAME tessera-cluster)
install(FILES ${CMAKE_CURRENT_BINARY_DIR}/tessera-server.1.gz ${CMAKE_CURRENT_BINARY_DIR}/tessera-cluster.1.gz
        DESTINATION ${CMAKE_INSTALL_MANDIR}/man1)
install(FILES ${CMAKE_CURRENT_BINARY_DIR}/tessera-server.bash DESTINATION ${CMAKE_INSTALL_DATADIR}/bash-completion/completions
        RENAME tessera-server)
install(FILES copyright ${CMAKE_CURRENT_BINARY_DIR}/changelog.gz DESTINATION ${CMAKE_INSTALL_DATADIR}/doc/tessera)

function(unit file of_instance name directory)
  configure_file(tessera.service.in ${file} @ONLY)
  install(FILES ${CMAKE_CURRENT_BINARY_DIR}/${file} DESTINATION /lib/systemd/system COMPONENT machine EXCLUDE_FROM_ALL)
endfunction()
unit(tessera.service "" tessera tessera)
unit(tessera@.service " %i" %i tessera-%i)
install(FILES tessera.conf DESTINATION /etc/tessera COMPONENT machine EXCLUDE_FROM_ALL)
install(FILES lintian-overrides DESTINATION ${CMAKE_INSTALL_DATADIR}/lintian/overrides RENAME tessera COMPONENT machine EXCLUDE_FROM_ALL)

set(CPACK_GENERATOR DEB)
string(REPLACE - ~ CPACK_PACKAGE_VERSION ${TESSERA_VERSION})  # for dpkg, 1.2.3~rc1 is older than 1.2.3
set(CPACK_SET_DESTDIR ON)
set(CPACK_INSTALL_PREFIX /usr)
set(CPACK_INSTALL_CMAKE_PROJECTS "${CMAKE_BINARY_DIR};tessera;Unspecified;/;${CMAKE_BINARY_DIR};tessera;machine;/")
set(CPACK_PACKAGE_CONTACT "The Tessera authors <maintainers@tessera.example>")
set(CPACK_PACKAGE_DESCRIPTION_SUMMARY "in-memory key-value server, compatible with Redis Cluster")
set(CPACK_DEBIAN_PACKAGE_DESCRIPTION "Tessera works with the clients, tools and data files of Redis and Valkey.
It runs as a single server, as a replica, or as a node of a cluster.")
set(CPACK_DEBIAN_FILE_NAME DEB-DEFAULT)
set(CPACK_DEBIAN_PACKAGE_SECTION database)
set(CPACK_DEBIAN_PACKAGE_SHLIBDEPS ON)
set(CPACK_DEBIAN_PACKAGE_DEPENDS "adduser, redis-tools")
set(CPACK_DEBIAN_PACKAGE_RECOMMENDS "ca-certificates")
set(CPACK_DEBIAN_PACKAGE_SUGGESTS "rclone")
set(CPACK_DEBIAN_PACKAGE_CONTROL_STRICT_PERMISSION ON)
set(CPACK_DEBIAN_PACKAGE_CONTROL_EXTRA
    ${CMAKE_CURRENT_SOURCE_DIR}/conffiles;${CMAKE_CURRENT_SOURCE_DIR}/postinst;${CMAKE_CURRENT_SOURCE_DIR}/prerm;${CMAKE_CURRENT_SOURCE_DIR}/postrm)
include(CPack)
add_custom_target(deb COMMAND ${CMAKE_CPACK_COMMAND} WORKING_DIRECTORY ${CMAKE_BINARY_DIR} DEPENDS tessera-server manual)
