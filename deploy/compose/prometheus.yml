global:
  scrape_interval: 15s
  evaluation_interval: 15s

rule_files:
  - alerts.yml

scrape_configs:
  - job_name: ringcache
    static_configs:
      - targets: ["node1:8000", "node2:8000", "node3:8000"]
