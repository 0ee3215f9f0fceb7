global:
  scrape_interval: 15s
  evaluation_interval: 15s

rule_files:
  - alerts.yml

scrape_configs:
  - job_name: ringcache
    scheme: https
    tls_config: {ca_file: secrets/ca.crt}
    basic_auth: {username: monitor, password_file: secrets/monitor.password}
    static_configs:
      - targets: ["node1:8000", "node2:8000", "node3:8000"]
