# A single member without TLS or authentication. Copy this file to /etc/etclite. For all settings, see
# /usr/share/doc/etclite/etcd-config.example.yml
name: etclite
data-dir: /var/lib/etclite/data

# To serve clients on other hosts, use this host's address in both URLs.
listen-client-urls: http://localhost:2379
advertise-client-urls: http://localhost:2379
