# Scrapes three members on this host. Run from this directory: prometheus --config.file=prometheus.yml
global:
  scrape_interval: 15s
rule_files: [alerts.yml]
scrape_configs:
  - job_name: etclite
    static_configs:
      - targets: ["127.0.0.1:12379", "127.0.0.1:22379", "127.0.0.1:32379"]
    # For TLS, uncomment the lines below, and add cert_file and key_file if client certificates are required.
    # Alternatively, --listen-metrics-urls=http://127.0.0.1:2381 serves /metrics and /health without TLS.
    # scheme: https
    # tls_config: { ca_file: ca.crt }
