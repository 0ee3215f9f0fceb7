# Tests of alerts.yml: promtool test rules alerts_test.yml
# In each test an alert is quiet at first, and then fires for exactly the right series.
rule_files:
  - alerts.yml

tests:
  - name: "NodeUnreachable: a node that is gone, but no restart and no other job"
    interval: 1m
    input_series:
      - {series: 'up{job="ringcache",instance="a"}', values: "0x30"}
      - {series: 'up{job="ringcache",instance="b"}', values: "1 0 1x28"}
      - {series: 'up{job="web",instance="c"}', values: "0x30"}
    alert_rule_test:
      - {alertname: RingcacheNodeUnreachable, eval_time: 1m, exp_alerts: []}
      - alertname: RingcacheNodeUnreachable
        eval_time: 3m
        exp_alerts:
          - exp_labels: {severity: warning, job: "ringcache", instance: "a"}
            exp_annotations:
              summary: "Prometheus cannot scrape a."
              description: Check that the node is running and that Prometheus sends the right password.

  - name: "NodeNotServing: a node without a lease, but no failover"
    interval: 1m
    input_series:
      - {series: 'ringcache_node_serving{job="ringcache",instance="a"}', values: "1 0x30"}
      - {series: 'ringcache_node_serving{job="ringcache",instance="b"}', values: "1 1 1 0 1x20"}
    alert_rule_test:
      - {alertname: RingcacheNodeNotServing, eval_time: 1m, exp_alerts: []}
      - alertname: RingcacheNodeNotServing
        eval_time: 3m
        exp_alerts:
          - exp_labels: {severity: critical, job: "ringcache", instance: "a"}
            exp_annotations:
              summary: "a is not serving requests."
              description: GET /ready on the node's HTTP port shows the reason.

  - name: "NodeDown: one alert for the cluster"
    interval: 1m
    input_series:
      - {series: 'ringcache_node_serving{job="ringcache",instance="a"}', values: "1x30"}
      - {series: 'ringcache_cluster_nodes{job="ringcache",instance="a",state="up"}', values: "2x30"}
      - {series: 'ringcache_cluster_nodes{job="ringcache",instance="a",state="down"}', values: "1x30"}
      - {series: 'ringcache_node_serving{job="ringcache",instance="b"}', values: "1x30"}
      - {series: 'ringcache_cluster_nodes{job="ringcache",instance="b",state="up"}', values: "2x30"}
      - {series: 'ringcache_cluster_nodes{job="ringcache",instance="b",state="down"}', values: "1x30"}
    alert_rule_test:
      - {alertname: RingcacheNodeDown, eval_time: 4m, exp_alerts: []}
      - alertname: RingcacheNodeDown
        eval_time: 6m
        exp_alerts:
          - exp_labels: {severity: warning, job: "ringcache"}
            exp_annotations:
              summary: "Nodes down in ringcache: 1."
              description: Restart the nodes. If they are permanently lost, run cachectl remove, or cachectl recover if there is no quorum.

  - name: "NodeDown: the quorum overrules a partitioned node"
    interval: 1m
    input_series:
      - {series: 'ringcache_node_serving{job="ringcache",instance="a"}', values: "1x30"}
      - {series: 'ringcache_cluster_nodes{job="ringcache",instance="a",state="up"}', values: "2x30"}
      - {series: 'ringcache_cluster_nodes{job="ringcache",instance="a",state="down"}', values: "1x30"}
      - {series: 'ringcache_node_serving{job="ringcache",instance="b"}', values: "1x30"}
      - {series: 'ringcache_cluster_nodes{job="ringcache",instance="b",state="up"}', values: "2x30"}
      - {series: 'ringcache_cluster_nodes{job="ringcache",instance="b",state="down"}', values: "1x30"}
      - {series: 'ringcache_node_serving{job="ringcache",instance="c"}', values: "0x30"}
      - {series: 'ringcache_cluster_nodes{job="ringcache",instance="c",state="up"}', values: "1x30"}
      - {series: 'ringcache_cluster_nodes{job="ringcache",instance="c",state="unknown"}', values: "2x30"}
    alert_rule_test:
      - {alertname: RingcacheNodeDown, eval_time: 4m, exp_alerts: []}
      - alertname: RingcacheNodeDown
        eval_time: 6m
        exp_alerts:
          - exp_labels: {severity: warning, job: "ringcache"}
            exp_annotations:
              summary: "Nodes down in ringcache: 1."
              description: Restart the nodes. If they are permanently lost, run cachectl remove, or cachectl recover if there is no quorum.

  - name: "NodeDown: two of three"
    interval: 1m
    input_series:
      - {series: 'ringcache_node_serving{job="ringcache",instance="a"}', values: "0x30"}
      - {series: 'ringcache_cluster_nodes{job="ringcache",instance="a",state="up"}', values: "1x30"}
      - {series: 'ringcache_cluster_nodes{job="ringcache",instance="a",state="down"}', values: "0x30"}
      - {series: 'ringcache_cluster_nodes{job="ringcache",instance="a",state="unknown"}', values: "2x30"}
    alert_rule_test:
      - {alertname: RingcacheNodeDown, eval_time: 4m, exp_alerts: []}
      - alertname: RingcacheNodeDown
        eval_time: 6m
        exp_alerts:
          - exp_labels: {severity: warning, job: "ringcache"}
            exp_annotations:
              summary: "Nodes down in ringcache: 2."
              description: Restart the nodes. If they are permanently lost, run cachectl remove, or cachectl recover if there is no quorum.

  - name: "NodeDown: three of five"
    interval: 1m
    input_series:
      - {series: 'ringcache_node_serving{job="ringcache",instance="a"}', values: "0x30"}
      - {series: 'ringcache_cluster_nodes{job="ringcache",instance="a",state="up"}', values: "1x30"}
      - {series: 'ringcache_cluster_nodes{job="ringcache",instance="a",state="down"}', values: "0x30"}
      - {series: 'ringcache_cluster_nodes{job="ringcache",instance="a",state="unknown"}', values: "4x30"}
      - {series: 'ringcache_node_serving{job="ringcache",instance="b"}', values: "0x30"}
      - {series: 'ringcache_cluster_nodes{job="ringcache",instance="b",state="up"}', values: "1x30"}
      - {series: 'ringcache_cluster_nodes{job="ringcache",instance="b",state="down"}', values: "0x30"}
      - {series: 'ringcache_cluster_nodes{job="ringcache",instance="b",state="unknown"}', values: "4x30"}
    alert_rule_test:
      - {alertname: RingcacheNodeDown, eval_time: 4m, exp_alerts: []}
      - alertname: RingcacheNodeDown
        eval_time: 6m
        exp_alerts:
          - exp_labels: {severity: warning, job: "ringcache"}
            exp_annotations:
              summary: "Nodes down in ringcache: 3."
              description: Restart the nodes. If they are permanently lost, run cachectl remove, or cachectl recover if there is no quorum.

  - name: "NodeDown: all nodes"
    interval: 1m
    input_series:
      - {series: 'up{job="ringcache",instance="a"}', values: "0x30"}
      - {series: 'up{job="ringcache",instance="b"}', values: "0x30"}
      - {series: 'up{job="ringcache",instance="c"}', values: "0x30"}
    alert_rule_test:
      - {alertname: RingcacheNodeDown, eval_time: 4m, exp_alerts: []}
      - alertname: RingcacheNodeDown
        eval_time: 6m
        exp_alerts:
          - exp_labels: {severity: warning, job: "ringcache"}
            exp_annotations:
              summary: "Nodes down in ringcache: 3."
              description: Restart the nodes. If they are permanently lost, run cachectl remove, or cachectl recover if there is no quorum.

  - name: "SlotsUnserved: all nodes are down"
    interval: 1m
    input_series:
      - {series: 'up{job="ringcache",instance="a"}', values: "0x30"}
      - {series: 'up{job="ringcache",instance="b"}', values: "0x30"}
      - {series: 'up{job="ringcache",instance="c"}', values: "0x30"}
    alert_rule_test:
      - {alertname: RingcacheSlotsUnserved, eval_time: 0m, exp_alerts: []}
      - alertname: RingcacheSlotsUnserved
        eval_time: 6m
        exp_alerts:
          - exp_labels: {severity: critical, job: "ringcache"}
            exp_annotations:
              summary: "Unserved slots in ringcache: 16384."
              description: Requests for keys in these slots fail, or Prometheus cannot reach any node. Run cachectl status.

  - name: "SlotsUnserved: slots that all nodes miss, but not those of a partitioned node"
    interval: 1m
    input_series:
      - {series: 'ringcache_cluster_slots_unserved{job="ringcache",instance="a"}', values: "16384x30"}
      - {series: 'ringcache_cluster_slots_unserved{job="ringcache",instance="b"}', values: "0x5 100x20"}
    alert_rule_test:
      - {alertname: RingcacheSlotsUnserved, eval_time: 5m, exp_alerts: []}
      - alertname: RingcacheSlotsUnserved
        eval_time: 8m
        exp_alerts:
          - exp_labels: {severity: critical, job: "ringcache"}
            exp_annotations:
              summary: "Unserved slots in ringcache: 100."
              description: Requests for keys in these slots fail, or Prometheus cannot reach any node. Run cachectl status.

  - name: "SlotsUnderReplicated: by the nodes that have a lease"
    interval: 1m
    input_series:
      - {series: 'ringcache_cluster_slots_under_replicated{job="ringcache",instance="a"}', values: "7x30"}
      - {series: 'ringcache_node_serving{job="ringcache",instance="a"}', values: "1x30"}
      - {series: 'ringcache_cluster_slots_under_replicated{job="ringcache",instance="b"}', values: "9000x30"}
      - {series: 'ringcache_node_serving{job="ringcache",instance="b"}', values: "0x30"}
    alert_rule_test:
      - {alertname: RingcacheSlotsUnderReplicated, eval_time: 9m, exp_alerts: []}
      - alertname: RingcacheSlotsUnderReplicated
        eval_time: 11m
        exp_alerts:
          - exp_labels: {severity: warning, job: "ringcache"}
            exp_annotations:
              summary: "Under-replicated slots in ringcache: 7."
              description: Another node failure can lose data. Run cachectl status.

  - name: "MemoryNearlyFull: not where keys are evicted, or where there is no limit"
    interval: 1m
    input_series:
      - {series: 'ringcache_memory_used_bytes{job="ringcache",instance="a"}', values: "95x30"}
      - {series: 'ringcache_memory_limit_bytes{job="ringcache",instance="a"}', values: "100x30"}
      - {series: 'ringcache_memory_policy_info{job="ringcache",instance="a",policy="noeviction"}', values: "1x30"}
      - {series: 'ringcache_memory_used_bytes{job="ringcache",instance="b"}', values: "95x30"}
      - {series: 'ringcache_memory_limit_bytes{job="ringcache",instance="b"}', values: "100x30"}
      - {series: 'ringcache_memory_policy_info{job="ringcache",instance="b",policy="allkeys-lru"}', values: "1x30"}
      - {series: 'ringcache_memory_used_bytes{job="ringcache",instance="c"}', values: "95x30"}
      - {series: 'ringcache_memory_limit_bytes{job="ringcache",instance="c"}', values: "0x30"}
      - {series: 'ringcache_memory_policy_info{job="ringcache",instance="c",policy="noeviction"}', values: "1x30"}
    alert_rule_test:
      - {alertname: RingcacheMemoryNearlyFull, eval_time: 4m, exp_alerts: []}
      - alertname: RingcacheMemoryNearlyFull
        eval_time: 6m
        exp_alerts:
          - exp_labels: {severity: warning, job: "ringcache", instance: "a"}
            exp_annotations:
              summary: "a uses 95% of maxmemory."
              description: The node has few or no keys that it may evict, so writes will fail with OOM. Raise maxmemory or add a node.

  - name: "MemoryNearlyFull: a volatile policy, if few keys have a TTL"
    interval: 1m
    input_series:
      - {series: 'ringcache_memory_used_bytes{job="ringcache",instance="a"}', values: "95x30"}
      - {series: 'ringcache_memory_limit_bytes{job="ringcache",instance="a"}', values: "100x30"}
      - {series: 'ringcache_memory_policy_info{job="ringcache",instance="a",policy="volatile-lru"}', values: "1x30"}
      - {series: 'ringcache_keys{job="ringcache",instance="a",db="0"}', values: "100x30"}
      - {series: 'ringcache_keys_expiring{job="ringcache",instance="a",db="0"}', values: "5x30"}
      - {series: 'ringcache_memory_used_bytes{job="ringcache",instance="b"}', values: "95x30"}
      - {series: 'ringcache_memory_limit_bytes{job="ringcache",instance="b"}', values: "100x30"}
      - {series: 'ringcache_memory_policy_info{job="ringcache",instance="b",policy="volatile-lru"}', values: "1x30"}
      - {series: 'ringcache_keys{job="ringcache",instance="b",db="0"}', values: "100x30"}
      - {series: 'ringcache_keys_expiring{job="ringcache",instance="b",db="0"}', values: "50x30"}
    alert_rule_test:
      - {alertname: RingcacheMemoryNearlyFull, eval_time: 4m, exp_alerts: []}
      - alertname: RingcacheMemoryNearlyFull
        eval_time: 6m
        exp_alerts:
          - exp_labels: {severity: warning, job: "ringcache", instance: "a"}
            exp_annotations:
              summary: "a uses 95% of maxmemory."
              description: The node has few or no keys that it may evict, so writes will fail with OOM. Raise maxmemory or add a node.

  - name: "MachineMemoryNearlyFull: not where the memory of the machine is unknown"
    interval: 1m
    input_series:
      - {series: 'process_resident_memory_bytes{job="ringcache",instance="a"}', values: "95x30"}
      - {series: 'ringcache_memory_machine_bytes{job="ringcache",instance="a"}', values: "100x30"}
      - {series: 'process_resident_memory_bytes{job="ringcache",instance="b"}', values: "95x30"}
      - {series: 'ringcache_memory_machine_bytes{job="ringcache",instance="b"}', values: "0x30"}
    alert_rule_test:
      - {alertname: RingcacheMachineMemoryNearlyFull, eval_time: 4m, exp_alerts: []}
      - alertname: RingcacheMachineMemoryNearlyFull
        eval_time: 6m
        exp_alerts:
          - exp_labels: {severity: critical, job: "ringcache", instance: "a"}
            exp_annotations:
              summary: "a uses 95% of system memory."
              description: The OOM killer may end the process. Lower maxmemory or add a node.

  - name: "WritesRefused: not for other errors, and not for one moment"
    interval: 1m
    input_series:
      - {series: 'ringcache_errors_total{job="ringcache",instance="a",code="OOM"}', values: "0+60x30"}
      - {series: 'ringcache_errors_total{job="ringcache",instance="a",code="WRONGTYPE"}', values: "0+60x30"}
      - {series: 'ringcache_errors_total{job="ringcache",instance="b",code="OOM"}', values: "0 0 5x28"}
    alert_rule_test:
      - {alertname: RingcacheWritesRefused, eval_time: 2m, exp_alerts: []}
      - alertname: RingcacheWritesRefused
        eval_time: 5m
        exp_alerts:
          - exp_labels: {severity: critical, job: "ringcache", instance: "a", code: "OOM"}
            exp_annotations:
              summary: "a is rejecting writes with OOM."
              description: OOM means that maxmemory is reached. NOREPLICAS means that too few replicas are in sync.

  - name: "ClientsNearLimit: above nine tenths"
    interval: 1m
    input_series:
      - {series: 'ringcache_clients_connected{job="ringcache",instance="a"}', values: "95x30"}
      - {series: 'ringcache_clients_limit{job="ringcache",instance="a"}', values: "100x30"}
      - {series: 'ringcache_clients_connected{job="ringcache",instance="b"}', values: "80x30"}
      - {series: 'ringcache_clients_limit{job="ringcache",instance="b"}', values: "100x30"}
    alert_rule_test:
      - {alertname: RingcacheClientsNearLimit, eval_time: 4m, exp_alerts: []}
      - alertname: RingcacheClientsNearLimit
        eval_time: 6m
        exp_alerts:
          - exp_labels: {severity: warning, job: "ringcache", instance: "a"}
            exp_annotations:
              summary: "a has 95% of its connection limit in use."
              description: Raise maxclients and ulimit -n, or spread the clients over the nodes.

  - name: "ConnectionsRejected: now, not long ago"
    interval: 1m
    input_series:
      - {series: 'ringcache_connections_rejected_total{job="ringcache",instance="a"}', values: "0x5 3x20"}
      - {series: 'ringcache_connections_rejected_total{job="ringcache",instance="b"}', values: "40x30"}
    alert_rule_test:
      - {alertname: RingcacheConnectionsRejected, eval_time: 4m, exp_alerts: []}
      - alertname: RingcacheConnectionsRejected
        eval_time: 7m
        exp_alerts:
          - exp_labels: {severity: warning, job: "ringcache", instance: "a"}
            exp_annotations:
              summary: "a is rejecting connections."
              description: Raise maxclients and ulimit -n, or spread the clients over the nodes.

  - name: "ReplicaLagging: the replica that is behind"
    interval: 1m
    input_series:
      - {series: 'ringcache_replication_lag_bytes{job="ringcache",instance="a",replica="b:7000"}', values: "60x30"}
      - {series: 'ringcache_replication_lag_bytes{job="ringcache",instance="a",replica="c:7000"}', values: "1x30"}
      - {series: 'ringcache_replication_lag_limit_bytes{job="ringcache",instance="a"}', values: "100x30"}
    alert_rule_test:
      - {alertname: RingcacheReplicaLagging, eval_time: 1m, exp_alerts: []}
      - alertname: RingcacheReplicaLagging
        eval_time: 3m
        exp_alerts:
          - exp_labels: {severity: warning, job: "ringcache", instance: "a", replica: "b:7000"}
            exp_annotations:
              summary: "b:7000 is lagging behind its primary a."
              description: If the lag exceeds replica-buffer, the replica needs a full sync. Check its CPU usage and the network.

  - name: "LeasesLost: often, not once"
    interval: 1m
    input_series:
      - {series: 'ringcache_leases_lost_total{job="ringcache",instance="a"}', values: "0+1x30"}
      - {series: 'ringcache_leases_lost_total{job="ringcache",instance="b"}', values: "0 1x29"}
    alert_rule_test:
      - {alertname: RingcacheLeasesLost, eval_time: 1m, exp_alerts: []}
      - alertname: RingcacheLeasesLost
        eval_time: 10m
        exp_alerts:
          - exp_labels: {severity: warning, job: "ringcache", instance: "a"}
            exp_annotations:
              summary: "a lost its lease more than 3 times in 15 minutes."
              description: Requests stall while a node has no lease. Check the network and CPU usage, or raise node-timeout.

  - name: "DiskFailing: the node whose disk fails"
    interval: 1m
    input_series:
      - {series: 'ringcache_node_disk_failing{job="ringcache",instance="a"}', values: "1x30"}
      - {series: 'ringcache_node_disk_failing{job="ringcache",instance="b"}', values: "0x30"}
    alert_rule_test:
      - {alertname: RingcacheDiskFailing, eval_time: 1m, exp_alerts: []}
      - alertname: RingcacheDiskFailing
        eval_time: 3m
        exp_alerts:
          - exp_labels: {severity: warning, job: "ringcache", instance: "a"}
            exp_annotations:
              summary: "a cannot write to its data directory."
              description: Run cachectl status to see the disk error. Free up space on the disk, or repair it.

  - name: "CommandsSlow: not on a fast node, and not on an idle one"
    interval: 1m
    input_series:
      - {series: 'ringcache_command_duration_seconds_bucket{job="ringcache",instance="a",command="get",le="0.016384"}', values: "0+5400x30"}
      - {series: 'ringcache_command_duration_seconds_bucket{job="ringcache",instance="a",command="get",le="0.065536"}', values: "0+6000x30"}
      - {series: 'ringcache_command_duration_seconds_bucket{job="ringcache",instance="a",command="get",le="+Inf"}', values: "0+6000x30"}
      - {series: 'ringcache_command_duration_seconds_count{job="ringcache",instance="a",command="get"}', values: "0+6000x30"}
      - {series: 'ringcache_command_duration_seconds_bucket{job="ringcache",instance="b",command="get",le="0.016384"}', values: "0+5994x30"}
      - {series: 'ringcache_command_duration_seconds_bucket{job="ringcache",instance="b",command="get",le="0.065536"}', values: "0+6000x30"}
      - {series: 'ringcache_command_duration_seconds_bucket{job="ringcache",instance="b",command="get",le="+Inf"}', values: "0+6000x30"}
      - {series: 'ringcache_command_duration_seconds_count{job="ringcache",instance="b",command="get"}', values: "0+6000x30"}
      - {series: 'ringcache_command_duration_seconds_bucket{job="ringcache",instance="c",command="get",le="0.016384"}', values: "0+0x30"}
      - {series: 'ringcache_command_duration_seconds_bucket{job="ringcache",instance="c",command="get",le="0.065536"}', values: "0+6x30"}
      - {series: 'ringcache_command_duration_seconds_bucket{job="ringcache",instance="c",command="get",le="+Inf"}', values: "0+6x30"}
      - {series: 'ringcache_command_duration_seconds_count{job="ringcache",instance="c",command="get"}', values: "0+6x30"}
    alert_rule_test:
      - {alertname: RingcacheCommandsSlow, eval_time: 9m, exp_alerts: []}
      - alertname: RingcacheCommandsSlow
        eval_time: 15m
        exp_alerts:
          - exp_labels: {severity: warning, job: "ringcache", instance: "a"}
            exp_annotations:
              summary: "p99 command latency is above 20 ms on a."
              description: Run SLOWLOG GET to find the slow commands.

  - name: "RebalanceStuck: not while slots move"
    interval: 1m
    input_series:
      - {series: 'ringcache_rebalance_running{job="ringcache",instance="a"}', values: "1x50"}
      - {series: 'ringcache_rebalance_moved_slots{job="ringcache",instance="a"}', values: "0+10x20 200x29"}
    alert_rule_test:
      - {alertname: RingcacheRebalanceStuck, eval_time: 21m, exp_alerts: []}
      - alertname: RingcacheRebalanceStuck
        eval_time: 45m
        exp_alerts:
          - exp_labels: {severity: warning, job: "ringcache"}
            exp_annotations:
              summary: "The rebalance of ringcache is making no progress."
              description: Run cachectl status, and look for a node that is down or out of memory.

  - name: "CertificateExpiring"
    interval: 1m
    input_series:
      - {series: 'ringcache_tls_certificate_expiry_timestamp_seconds{job="ringcache",instance="a",role="ca"}', values: "605400x30"}
    alert_rule_test:
      - {alertname: RingcacheCertificateExpiring, eval_time: 9m, exp_alerts: []}
      - alertname: RingcacheCertificateExpiring
        eval_time: 20m
        exp_alerts:
          - exp_labels: {severity: warning, job: "ringcache", instance: "a", role: "ca"}
            exp_annotations:
              summary: "A TLS certificate (ca) of a has less than 7 days left."
              description: Replace the files. The node reloads them within 10 seconds.

  - name: "CertificateReloadFailing"
    interval: 1m
    input_series:
      - {series: 'ringcache_tls_reload_failing{job="ringcache",instance="a"}', values: "1x30"}
    alert_rule_test:
      - {alertname: RingcacheCertificateReloadFailing, eval_time: 4m, exp_alerts: []}
      - alertname: RingcacheCertificateReloadFailing
        eval_time: 6m
        exp_alerts:
          - exp_labels: {severity: warning, job: "ringcache", instance: "a"}
            exp_annotations:
              summary: "a cannot reload its TLS certificates."
              description: Run cachectl doctor to see the error, and fix the files before the node restarts.

  - name: "JournalFailed: a hanging disk, and a failure between two scrapes"
    interval: 1m
    input_series:
      - {series: 'ringcache_journal_state{job="ringcache",instance="a",state="failed"}', values: "0 0 1x4 0x30"}
      - {series: 'ringcache_journal_state{job="ringcache",instance="b",state="failed"}', values: "0x36"}
      - {series: 'ringcache_journal_failures_total{job="ringcache",instance="b"}', values: "0 0 1x34"}
      - {series: 'ringcache_journal_state{job="ringcache",instance="c",state="failed"}', values: "0x36"}
      - {series: 'ringcache_journal_failures_total{job="ringcache",instance="c"}', values: "3x36"}
    alert_rule_test:
      - {alertname: RingcacheJournalFailed, eval_time: 1m, exp_alerts: []}
      - {alertname: RingcacheJournalFailed, eval_time: 20m, exp_alerts: []}
      - alertname: RingcacheJournalFailed
        eval_time: 3m
        exp_alerts:
          - exp_labels: {severity: critical, job: "ringcache", instance: "a"}
            exp_annotations:
              summary: "The journal of a has failed."
              description: Its slots fail over, or refuse writes. Run cachectl status to see the cause, and free up or repair the disk.
          - exp_labels: {severity: critical, job: "ringcache", instance: "b"}
            exp_annotations:
              summary: "The journal of b has failed."
              description: Its slots fail over, or refuse writes. Run cachectl status to see the cause, and free up or repair the disk.

  - name: "JournalSlow: repeated delays and slow syncs, but no single delay"
    interval: 1m
    input_series:
      - {series: 'ringcache_journal_delays_total{job="ringcache",instance="a"}', values: "0+1x30"}
      - {series: 'ringcache_journal_sync_seconds_total{job="ringcache",instance="b"}', values: "0+40x30"}
      - {series: 'ringcache_journal_syncs_total{job="ringcache",instance="b"}', values: "0+60x30"}
      - {series: 'ringcache_journal_delays_total{job="ringcache",instance="c"}', values: "0 1x30"}
      - {series: 'ringcache_journal_sync_seconds_total{job="ringcache",instance="c"}', values: "0+1x30"}
      - {series: 'ringcache_journal_syncs_total{job="ringcache",instance="c"}', values: "0+60x30"}
    alert_rule_test:
      - {alertname: RingcacheJournalSlow, eval_time: 5m, exp_alerts: []}
      - alertname: RingcacheJournalSlow
        eval_time: 15m
        exp_alerts:
          - exp_labels: {severity: warning, job: "ringcache", instance: "a"}
            exp_annotations:
              summary: "The disk of a is too slow for its journal."
              description: Replies wait for the disk. Use a faster one, or add a node.
          - exp_labels: {severity: warning, job: "ringcache", instance: "b"}
            exp_annotations:
              summary: "The disk of b is too slow for its journal."
              description: Replies wait for the disk. Use a faster one, or add a node.

  - name: "JournalDamaged: for one day"
    interval: 1m
    input_series:
      - {series: 'ringcache_journal_damaged{job="ringcache",instance="a"}', values: "0 0 1x1500"}
      - {series: 'ringcache_journal_damaged{job="ringcache",instance="b"}', values: "0x1502"}
    alert_rule_test:
      - {alertname: RingcacheJournalDamaged, eval_time: 1m, exp_alerts: []}
      - {alertname: RingcacheJournalDamaged, eval_time: 1450m, exp_alerts: []}
      - alertname: RingcacheJournalDamaged
        eval_time: 3m
        exp_alerts:
          - exp_labels: {severity: warning, job: "ringcache", instance: "a"}
            exp_annotations:
              summary: "a has found damage in its journal."
              description: Run cachectl doctor, and check the disk.

  - name: "JournalTorn: for one hour"
    interval: 1m
    input_series:
      - {series: 'ringcache_journal_torn_bytes{job="ringcache",instance="a"}', values: "0 0 90x80"}
    alert_rule_test:
      - {alertname: RingcacheJournalTorn, eval_time: 1m, exp_alerts: []}
      - {alertname: RingcacheJournalTorn, eval_time: 70m, exp_alerts: []}
      - alertname: RingcacheJournalTorn
        eval_time: 3m
        exp_alerts:
          - exp_labels: {severity: warning, job: "ringcache", instance: "a"}
            exp_annotations:
              summary: "a has left out the unsynced end of its journal."
              description: Find out why the machine stopped. The journal needs no repair.

  - name: "SlotsWaiting: one alert for the cluster"
    interval: 1m
    input_series:
      - {series: 'ringcache_cluster_slots_waiting{job="ringcache",instance="a"}', values: "16384x30"}
      - {series: 'ringcache_cluster_slots_waiting{job="ringcache",instance="b"}', values: "0x30"}
    alert_rule_test:
      - {alertname: RingcacheSlotsWaiting, eval_time: 10m, exp_alerts: []}
      - alertname: RingcacheSlotsWaiting
        eval_time: 16m
        exp_alerts:
          - exp_labels: {severity: warning, job: "ringcache"}
            exp_annotations:
              summary: "Slots waiting for their data in ringcache: 16384."
              description: cachectl status shows which nodes are loading or missing.

  - name: "SlotsStuck: slots that need an operator"
    interval: 1m
    input_series:
      - {series: 'ringcache_cluster_slots_stuck{job="ringcache",instance="a"}', values: "0 5x30"}
    alert_rule_test:
      - {alertname: RingcacheSlotsStuck, eval_time: 1m, exp_alerts: []}
      - alertname: RingcacheSlotsStuck
        eval_time: 3m
        exp_alerts:
          - exp_labels: {severity: critical, job: "ringcache"}
            exp_annotations:
              summary: "Slots without a good copy in ringcache: 5."
              description: Requests for their keys fail. Start the missing nodes, or run cachectl recover.

  - name: "LinkCut: one alert for the cluster"
    interval: 1m
    input_series:
      - {series: 'ringcache_cluster_problems{job="ringcache",instance="a",kind="link-cut"}', values: "0 1x20"}
      - {series: 'ringcache_cluster_problems{job="ringcache",instance="b",kind="link-cut"}', values: "0x21"}
    alert_rule_test:
      - {alertname: RingcacheLinkCut, eval_time: 1m, exp_alerts: []}
      - alertname: RingcacheLinkCut
        eval_time: 3m
        exp_alerts:
          - exp_labels: {severity: warning, job: "ringcache"}
            exp_annotations:
              summary: "Live nodes of ringcache cannot reach each other."
              description: cachectl status names the links. Check routes, firewalls, certificates and the cluster secret.

  - name: "LinkSlow: one alert for the cluster"
    interval: 1m
    input_series:
      - {series: 'ringcache_cluster_problems{job="ringcache",instance="a",kind="link-slow"}', values: "0 1x20"}
      - {series: 'ringcache_cluster_problems{job="ringcache",instance="b",kind="link-slow"}', values: "0x21"}
    alert_rule_test:
      - {alertname: RingcacheLinkSlow, eval_time: 5m, exp_alerts: []}
      - alertname: RingcacheLinkSlow
        eval_time: 7m
        exp_alerts:
          - exp_labels: {severity: warning, job: "ringcache"}
            exp_annotations:
              summary: "A link between nodes of ringcache is slow."
              description: cachectl status names the links. Check the network and the nodes' load, or raise node-timeout.

  - name: "DiskSlow: one alert for the cluster"
    interval: 1m
    input_series:
      - {series: 'ringcache_cluster_problems{job="ringcache",instance="a",kind="disk-slow"}', values: "0 1x20"}
      - {series: 'ringcache_cluster_problems{job="ringcache",instance="b",kind="disk-slow"}', values: "0x21"}
    alert_rule_test:
      - {alertname: RingcacheDiskSlow, eval_time: 5m, exp_alerts: []}
      - alertname: RingcacheDiskSlow
        eval_time: 7m
        exp_alerts:
          - exp_labels: {severity: warning, job: "ringcache"}
            exp_annotations:
              summary: "Slow disks delay the failovers of ringcache."
              description: cachectl status names the nodes. Move their data directories to faster disks, or reduce the disks' load.

  - name: "NodeDegraded: one alert for the cluster"
    interval: 1m
    input_series:
      - {series: 'ringcache_cluster_problems{job="ringcache",instance="a",kind="node-degraded"}', values: "0 1x20"}
      - {series: 'ringcache_cluster_problems{job="ringcache",instance="b",kind="node-degraded"}', values: "0x21"}
    alert_rule_test:
      - {alertname: RingcacheNodeDegraded, eval_time: 10m, exp_alerts: []}
      - alertname: RingcacheNodeDegraded
        eval_time: 12m
        exp_alerts:
          - exp_labels: {severity: warning, job: "ringcache"}
            exp_annotations:
              summary: "A node of ringcache is drained because of bad links."
              description: cachectl status names the node. Repair its network, or replace it.

  - name: "ReplicaStalled: one alert for the cluster"
    interval: 1m
    input_series:
      - {series: 'ringcache_cluster_problems{job="ringcache",instance="a",kind="replica-stalled"}', values: "0 1x20"}
      - {series: 'ringcache_cluster_problems{job="ringcache",instance="b",kind="replica-stalled"}', values: "0x21"}
    alert_rule_test:
      - {alertname: RingcacheReplicaStalled, eval_time: 5m, exp_alerts: []}
      - alertname: RingcacheReplicaStalled
        eval_time: 7m
        exp_alerts:
          - exp_labels: {severity: warning, job: "ringcache"}
            exp_annotations:
              summary: "Replicas in ringcache do not follow their primaries."
              description: cachectl status names the nodes. Check their CPU usage, disks and network.

  - name: "NoMemoryForReplicas: one alert for the cluster"
    interval: 1m
    input_series:
      - {series: 'ringcache_cluster_problems{job="ringcache",instance="a",kind="replica-memory"}', values: "0 1x20"}
      - {series: 'ringcache_cluster_problems{job="ringcache",instance="b",kind="replica-memory"}', values: "0x21"}
    alert_rule_test:
      - {alertname: RingcacheNoMemoryForReplicas, eval_time: 5m, exp_alerts: []}
      - alertname: RingcacheNoMemoryForReplicas
        eval_time: 7m
        exp_alerts:
          - exp_labels: {severity: warning, job: "ringcache"}
            exp_annotations:
              summary: "No node of ringcache has the memory for the missing replicas."
              description: Bring back the missing nodes, raise maxmemory, or add a node.

  - name: "SlotsUneven: one alert for the cluster"
    interval: 1m
    input_series:
      - {series: 'ringcache_cluster_problems{job="ringcache",instance="a",kind="uneven-slots"}', values: "0 1x20"}
      - {series: 'ringcache_cluster_problems{job="ringcache",instance="b",kind="uneven-slots"}', values: "0x21"}
    alert_rule_test:
      - {alertname: RingcacheSlotsUneven, eval_time: 15m, exp_alerts: []}
      - alertname: RingcacheSlotsUneven
        eval_time: 17m
        exp_alerts:
          - exp_labels: {severity: warning, job: "ringcache"}
            exp_annotations:
              summary: "A node of ringcache has far less than its share of the slots."
              description: Run cachectl rebalance.

  - name: "ZoneHoldsQuorum: one alert for the cluster"
    interval: 1m
    input_series:
      - {series: 'ringcache_cluster_problems{job="ringcache",instance="a",kind="zone-quorum"}', values: "0 1x20"}
      - {series: 'ringcache_cluster_problems{job="ringcache",instance="b",kind="zone-quorum"}', values: "0x21"}
    alert_rule_test:
      - {alertname: RingcacheZoneHoldsQuorum, eval_time: 15m, exp_alerts: []}
      - alertname: RingcacheZoneHoldsQuorum
        eval_time: 17m
        exp_alerts:
          - exp_labels: {severity: warning, job: "ringcache"}
            exp_annotations:
              summary: "The failure of one zone would stop ringcache."
              description: Spread the nodes evenly over at least three zones.

  - name: "CopiesShareMachine: one alert for the cluster"
    interval: 1m
    input_series:
      - {series: 'ringcache_cluster_problems{job="ringcache",instance="a",kind="shared-machine"}', values: "0 1x20"}
      - {series: 'ringcache_cluster_problems{job="ringcache",instance="b",kind="shared-machine"}', values: "0x21"}
    alert_rule_test:
      - {alertname: RingcacheCopiesShareMachine, eval_time: 15m, exp_alerts: []}
      - alertname: RingcacheCopiesShareMachine
        eval_time: 17m
        exp_alerts:
          - exp_labels: {severity: warning, job: "ringcache"}
            exp_annotations:
              summary: "Slots of ringcache have copies on one machine that could be apart."
              description: Run cachectl rebalance. If that does not help, add memory or nodes on the other machines.

  - name: "MachineHoldsQuorum: one alert for the cluster"
    interval: 1m
    input_series:
      - {series: 'ringcache_cluster_problems{job="ringcache",instance="a",kind="machine-quorum"}', values: "0 1x20"}
      - {series: 'ringcache_cluster_problems{job="ringcache",instance="b",kind="machine-quorum"}', values: "0x21"}
    alert_rule_test:
      - {alertname: RingcacheMachineHoldsQuorum, eval_time: 15m, exp_alerts: []}
      - alertname: RingcacheMachineHoldsQuorum
        eval_time: 17m
        exp_alerts:
          - exp_labels: {severity: warning, job: "ringcache"}
            exp_annotations:
              summary: "The failure of one machine would stop ringcache."
              description: Run nodes on at least three machines.

  - name: "ZoneMissing: one alert for the cluster"
    interval: 1m
    input_series:
      - {series: 'ringcache_cluster_problems{job="ringcache",instance="a",kind="zone-missing"}', values: "0 1x20"}
      - {series: 'ringcache_cluster_problems{job="ringcache",instance="b",kind="zone-missing"}', values: "0x21"}
    alert_rule_test:
      - {alertname: RingcacheZoneMissing, eval_time: 15m, exp_alerts: []}
      - alertname: RingcacheZoneMissing
        eval_time: 17m
        exp_alerts:
          - exp_labels: {severity: warning, job: "ringcache"}
            exp_annotations:
              summary: "Only some nodes of ringcache have a zone."
              description: cachectl status names the others. Restart them with a zone.

  - name: "ImportModeOn: one alert for the cluster"
    interval: 1m
    input_series:
      - {series: 'ringcache_cluster_problems{job="ringcache",instance="a",kind="import-mode"}', values: "0 1x20"}
      - {series: 'ringcache_cluster_problems{job="ringcache",instance="b",kind="import-mode"}', values: "0x21"}
    alert_rule_test:
      - {alertname: RingcacheImportModeOn, eval_time: 5m, exp_alerts: []}
      - alertname: RingcacheImportModeOn
        eval_time: 7m
        exp_alerts:
          - exp_labels: {severity: warning, job: "ringcache"}
            exp_annotations:
              summary: "No key of ringcache expires or is evicted."
              description: Unless an import is running, send CONFIG SET import-mode no to any node.

  - name: "ClockSkew: one alert for the cluster"
    interval: 1m
    input_series:
      - {series: 'ringcache_cluster_problems{job="ringcache",instance="a",kind="clock-skew"}', values: "0 1x20"}
      - {series: 'ringcache_cluster_problems{job="ringcache",instance="b",kind="clock-skew"}', values: "0x21"}
    alert_rule_test:
      - {alertname: RingcacheClockSkew, eval_time: 5m, exp_alerts: []}
      - alertname: RingcacheClockSkew
        eval_time: 7m
        exp_alerts:
          - exp_labels: {severity: warning, job: "ringcache"}
            exp_annotations:
              summary: "The clocks of the nodes of ringcache differ by a second or more."
              description: A failover or restart can expire keys early. cachectl status names the nodes. Run NTP on all hosts.

  - name: "PasswordMismatch: one alert for the cluster"
    interval: 1m
    input_series:
      - {series: 'ringcache_cluster_problems{job="ringcache",instance="a",kind="password-mismatch"}', values: "0 1x20"}
      - {series: 'ringcache_cluster_problems{job="ringcache",instance="b",kind="password-mismatch"}', values: "0x21"}
    alert_rule_test:
      - {alertname: RingcachePasswordMismatch, eval_time: 15m, exp_alerts: []}
      - alertname: RingcachePasswordMismatch
        eval_time: 17m
        exp_alerts:
          - exp_labels: {severity: warning, job: "ringcache"}
            exp_annotations:
              summary: "The nodes of ringcache have different passwords, or some have none."
              description: cachectl status names the nodes. Send the same CONFIG SET requirepass to every node, and update their files.

  - name: "TimeoutMismatch: a rolling restart has an hour"
    interval: 1m
    input_series:
      - {series: 'ringcache_cluster_problems{job="ringcache",instance="a",kind="timeout-mismatch"}', values: "0 1x70"}
    alert_rule_test:
      - {alertname: RingcacheTimeoutMismatch, eval_time: 60m, exp_alerts: []}
      - alertname: RingcacheTimeoutMismatch
        eval_time: 62m
        exp_alerts:
          - exp_labels: {severity: warning, job: "ringcache"}
            exp_annotations:
              summary: "The nodes of ringcache differ in node-timeout, and failovers wait for the longest."
              description: Restart the nodes with the same node-timeout, and remove dead members.

  - name: "PersistenceNotInEffect: one alert for the cluster"
    interval: 1m
    input_series:
      - {series: 'ringcache_cluster_problems{job="ringcache",instance="a",kind="persistence"}', values: "0 1x20"}
      - {series: 'ringcache_cluster_problems{job="ringcache",instance="b",kind="persistence"}', values: "0x21"}
    alert_rule_test:
      - {alertname: RingcachePersistenceNotInEffect, eval_time: 15m, exp_alerts: []}
      - alertname: RingcachePersistenceNotInEffect
        eval_time: 17m
        exp_alerts:
          - exp_labels: {severity: critical, job: "ringcache"}
            exp_annotations:
              summary: "Persistence is requested in ringcache, but no key is on disk."
              description: Start all nodes with appendonly yes. cachectl status names what is in the way.
