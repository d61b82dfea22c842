# The Debian package, for nfpm (https://nfpm.goreleaser.com). scripts/release/deb.ts sets the variables, and runs nfpm in a copy of
# this directory to which it adds `etclite`, `etclite.service` and `doc`.
#
# Only the user may delete the server's data, so it is kept even when the package is purged.
name: etclite
version: ${VERSION} # nfpm turns 1.2.3-rc.1 into 1.2.3~rc.1, which sorts before 1.2.3
arch: ${ARCHITECTURE}
maintainer: The authors of etclite <etclite@localhost>
section: database
priority: optional
description: |-
  drop-in etcd v3 in one executable
  A distributed, consistent key-value store that speaks etcd's protocols, accepts
  its flags and stores its data in SQLite. It includes etcdctl and etcdutl.
depends: [libc6 (>= 2.17), passwd, init-system-helpers]
provides: [etcd-client]
conflicts: [etcd-client]
replaces: [etcd-client]
umask: 0o022

contents:
  - { src: etclite, dst: /usr/bin/etclite }
  - { src: etclite, dst: /usr/bin/etcdctl, type: symlink, file_info: { mode: 0o777 } }
  - { src: etclite, dst: /usr/bin/etcdutl, type: symlink, file_info: { mode: 0o777 } }
  - { src: etclite.service, dst: /usr/lib/systemd/system/etclite.service }
  - { dst: /etc/etclite, type: dir }
  - { src: etclite.yml, dst: /usr/share/etclite/etclite.yml }
  - { src: doc, dst: /usr/share/doc/etclite, type: tree }

scripts:
  postinstall: postinst
  preremove: prerm
  postremove: postrm
