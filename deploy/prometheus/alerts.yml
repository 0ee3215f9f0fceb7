# Alerts for ringcache. Each cluster must be a job of its own, with a name that begins with "ringcache".
# After a change, run: promtool test rules alerts_test.yml
groups:
  - name: ringcache
    rules:
      - alert: RingcacheNodeUnreachable
        expr: up{job=~"ringcache.*"} == 0
        for: 2m
        labels:
          severity: warning
        annotations:
          summary: "Prometheus cannot scrape {{ $labels.instance }}."
          description: Check that the node runs, and that Prometheus has its password.

      - alert: RingcacheNodeNotServing
        expr: ringcache_node_serving == 0
        for: 1m
        labels:
          severity: critical
        annotations:
          summary: "{{ $labels.instance }} serves no keys."
          description: Its /readyz says why.

      - alert: RingcacheNodeDown
        expr: max by (job) (ringcache_cluster_nodes{state="down"}) > 0
        for: 5m
        labels:
          severity: warning
        annotations:
          summary: "Nodes of {{ $labels.job }} that are down: {{ $value }}."
          description: Start them again, or run cachectl remove.

      # A node that is cut off counts all slots, so the node that counts fewest is believed.
      - alert: RingcacheSlotsUnserved
        expr: min by (job) (ringcache_cluster_slots_unserved) > 0
        for: 15s
        labels:
          severity: critical
        annotations:
          summary: "Slots of {{ $labels.job }} that no node serves: {{ $value }}."
          description: Requests for their keys fail. Run cachectl status.

      - alert: RingcacheSlotsUnderReplicated
        expr: max by (job) (ringcache_cluster_slots_under_replicated and ringcache_node_serving == 1) > 0
        for: 10m
        labels:
          severity: warning
        annotations:
          summary: "Slots of {{ $labels.job }} that lack copies: {{ $value }}."
          description: The next failure can lose keys. Run cachectl status.

      # A cache that evicts is meant to be full.
      - alert: RingcacheMemoryNearlyFull
        expr: |
          ringcache_memory_used_bytes / (ringcache_memory_limit_bytes > 0) > 0.9
          and ignoring (policy) ringcache_memory_policy_info{policy="noeviction"}
        for: 5m
        labels:
          severity: warning
        annotations:
          summary: "{{ $labels.instance }} uses {{ $value | humanizePercentage }} of maxmemory."
          description: It will refuse writes. Raise maxmemory, or add a node.

      - alert: RingcacheMachineMemoryNearlyFull
        expr: process_resident_memory_bytes / (ringcache_memory_machine_bytes > 0) > 0.9
        for: 5m
        labels:
          severity: critical
        annotations:
          summary: "{{ $labels.instance }} uses {{ $value | humanizePercentage }} of the memory of its machine."
          description: The system may kill it. Lower maxmemory, or add a node.

      - alert: RingcacheWritesRefused
        expr: rate(ringcache_errors_total{code=~"OOM|NOREPLICAS"}[2m]) > 0
        for: 3m
        labels:
          severity: critical
        annotations:
          summary: "{{ $labels.instance }} refuses writes with {{ $labels.code }}."
          description: OOM means that memory is full. NOREPLICAS means that too few copies are in sync.

      - alert: RingcacheClientsNearLimit
        expr: ringcache_clients_connected / ringcache_clients_limit > 0.9
        for: 5m
        labels:
          severity: warning
        annotations:
          summary: "{{ $labels.instance }} has {{ $value | humanizePercentage }} of the clients that it may have."
          description: Raise maxclients and ulimit -n, or spread the clients over the nodes.

      - alert: RingcacheConnectionsRejected
        expr: increase(ringcache_connections_rejected_total[5m]) > 0
        labels:
          severity: warning
        annotations:
          summary: "{{ $labels.instance }} refuses connections."
          description: Raise maxclients and ulimit -n, or spread the clients over the nodes.

      - alert: RingcacheReplicaLagging
        expr: ringcache_replication_lag_bytes / ignoring (replica) group_left () ringcache_replication_lag_limit_bytes > 0.5
        for: 2m
        labels:
          severity: warning
        annotations:
          summary: "{{ $labels.replica }} is far behind {{ $labels.instance }}."
          description: If it falls behind by replica-buffer, its slots are copied anew. Check its processors and the network.

      - alert: RingcacheLeasesLost
        expr: increase(ringcache_leases_lost_total[15m]) > 3
        labels:
          severity: warning
        annotations:
          summary: "{{ $labels.instance }} loses its lease again and again."
          description: Its clients wait each time. Check the network and the processors, or raise node-timeout.

      - alert: RingcacheDiskFailing
        expr: ringcache_node_disk_failing == 1
        for: 2m
        labels:
          severity: warning
        annotations:
          summary: "{{ $labels.instance }} cannot write to its data directory."
          description: cachectl status says what is wrong with the disk.

      - alert: RingcacheCommandsSlow
        expr: |
          histogram_quantile(0.99, sum without (command) (rate(ringcache_command_duration_seconds_bucket[5m]))) > 0.02
          and sum without (command) (rate(ringcache_command_duration_seconds_count[5m])) > 10
        for: 10m
        labels:
          severity: warning
        annotations:
          summary: "One command in a hundred runs for more than 20 ms on {{ $labels.instance }}."
          description: SLOWLOG GET shows which.

      - alert: RingcacheRebalanceStuck
        expr: max by (job) (ringcache_rebalance_running == 1 and changes(ringcache_rebalance_moved_slots[5m]) == 0)
        for: 15m
        labels:
          severity: warning
        annotations:
          summary: "The rebalance of {{ $labels.job }} moves no slots."
          description: Run cachectl status, and look for a node that is down or full.
