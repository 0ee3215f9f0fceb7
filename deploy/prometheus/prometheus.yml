# A configuration for Prometheus that scrapes the nodes of `cached local --http-port 8000`:
#
#   prometheus --config.file=deploy/prometheus/prometheus.yml --web.listen-address=127.0.0.1:9090
#
# Give each cluster a job of its own, with a name that begins with "ringcache". The alerts and the dashboard rely on that.
global:
  scrape_interval: 15s
  evaluation_interval: 15s

rule_files:
  - alerts.yml

scrape_configs:
  - job_name: ringcache
    # If clients must log in, use a user that has only +info, or "monitor" from docs/security.md. With a password:
    # basic_auth:
    #   username: monitor
    #   password_file: /etc/prometheus/ringcache-password
    # With http-tls and a certificate:
    # scheme: https
    # tls_config: {ca_file: ca.crt, cert_file: monitor.crt, key_file: monitor.key}
    static_configs:
      - targets: ["127.0.0.1:8000", "127.0.0.1:8001", "127.0.0.1:8002"] # each node, never a load balancer
