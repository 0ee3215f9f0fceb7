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
    # If the nodes have a password:
    # authorization:
    #   credentials_file: /etc/prometheus/ringcache-password
    static_configs:
      - targets: ["127.0.0.1:8000", "127.0.0.1:8001", "127.0.0.1:8002"] # each node, never a load balancer
