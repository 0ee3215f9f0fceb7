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
          description: Check that the node is running and that Prometheus sends the right password.

      - alert: RingcacheNodeNotServing
        expr: ringcache_node_serving == 0
        for: 1m
        labels:
          severity: critical
        annotations:
          summary: "{{ $labels.instance }} is not serving requests."
          description: GET /ready on the node's HTTP port shows the reason.

      # Nodes with a quorum know which members are down. A node without one reports all others as "unknown", even live
      # ones, so then count the members that export no metrics. If no node does, count the failed scrapes.
      - alert: RingcacheNodeDown
        expr: |
          (
            max by (job) (ringcache_cluster_nodes{state="down"} and ignoring (state) ringcache_node_serving == 1)
            or max by (job) (sum without (state) (ringcache_cluster_nodes))
              - count by (job) (sum without (state) (ringcache_cluster_nodes) > 0)
            or count by (job) (up{job=~"ringcache.*"} == 0)
          ) > 0
        for: 5m
        labels:
          severity: warning
        annotations:
          summary: "Nodes down in {{ $labels.job }}: {{ $value }}."
          description: Restart the nodes. If they are permanently lost, run cachectl remove, or cachectl recover if there is no quorum.

      # A node without a quorum reports all slots as unserved, so take the minimum. If every scrape fails, all count.
      - alert: RingcacheSlotsUnserved
        expr: |
          min by (job) (ringcache_cluster_slots_unserved) > 0
          or 16384 + (max by (job) (up{job=~"ringcache.*"}) == 0)
        for: 15s
        labels:
          severity: critical
        annotations:
          summary: "Unserved slots in {{ $labels.job }}: {{ $value }}."
          description: Requests for keys in these slots fail, or Prometheus cannot reach any node. Run cachectl status.

      - alert: RingcacheSlotsUnderReplicated
        expr: max by (job) (ringcache_cluster_slots_under_replicated and ringcache_node_serving == 1) > 0
        for: 10m
        labels:
          severity: warning
        annotations:
          summary: "Under-replicated slots in {{ $labels.job }}: {{ $value }}."
          description: Another node failure can lose data. Run cachectl status.

      - alert: RingcacheLinkCut
        expr: max by (job) (ringcache_cluster_problems{kind="link-cut"}) == 1
        for: 1m
        labels:
          severity: warning
        annotations:
          summary: "Live nodes of {{ $labels.job }} cannot reach each other."
          description: cachectl status names the links. Check routes, firewalls, certificates and the cluster secret.

      - alert: RingcacheLinkSlow
        expr: max by (job) (ringcache_cluster_problems{kind="link-slow"}) == 1
        for: 5m
        labels:
          severity: warning
        annotations:
          summary: "A link between nodes of {{ $labels.job }} is slow."
          description: cachectl status names the links. Check the network and the nodes' load, or raise node-timeout.

      - alert: RingcacheDiskSlow
        expr: max by (job) (ringcache_cluster_problems{kind="disk-slow"}) == 1
        for: 5m
        labels:
          severity: warning
        annotations:
          summary: "Slow disks delay the failovers of {{ $labels.job }}."
          description: cachectl status names the nodes. Move their data directories to faster disks, or reduce the disks' load.

      - alert: RingcacheNodeDegraded
        expr: max by (job) (ringcache_cluster_problems{kind="node-degraded"}) == 1
        for: 10m
        labels:
          severity: warning
        annotations:
          summary: "A node of {{ $labels.job }} is drained because of bad links."
          description: cachectl status names the node. Repair its network, or replace it.

      - alert: RingcacheReplicaStalled
        expr: max by (job) (ringcache_cluster_problems{kind="replica-stalled"}) == 1
        for: 5m
        labels:
          severity: warning
        annotations:
          summary: "Replicas in {{ $labels.job }} do not follow their primaries."
          description: cachectl status names the nodes. Check their CPU usage, disks and network.

      - alert: RingcacheNoMemoryForReplicas
        expr: max by (job) (ringcache_cluster_problems{kind="replica-memory"}) == 1
        for: 5m
        labels:
          severity: warning
        annotations:
          summary: "No node of {{ $labels.job }} has the memory for the missing replicas."
          description: Bring back the missing nodes, raise maxmemory, or add a node.

      - alert: RingcacheSlotsUneven
        expr: max by (job) (ringcache_cluster_problems{kind="uneven-slots"}) == 1
        for: 15m
        labels:
          severity: warning
        annotations:
          summary: "A node of {{ $labels.job }} has far less than its share of the slots."
          description: Run cachectl rebalance.

      - alert: RingcacheZoneHoldsQuorum
        expr: max by (job) (ringcache_cluster_problems{kind="zone-quorum"}) == 1
        for: 15m
        labels:
          severity: warning
        annotations:
          summary: "The failure of one zone would stop {{ $labels.job }}."
          description: Spread the nodes evenly over at least three zones.

      - alert: RingcacheCopiesShareMachine
        expr: max by (job) (ringcache_cluster_problems{kind="shared-machine"}) == 1
        for: 15m
        labels:
          severity: warning
        annotations:
          summary: "Slots of {{ $labels.job }} have copies on one machine that could be apart."
          description: Run cachectl rebalance. If that does not help, add memory or nodes on the other machines.

      - alert: RingcacheMachineHoldsQuorum
        expr: max by (job) (ringcache_cluster_problems{kind="machine-quorum"}) == 1
        for: 15m
        labels:
          severity: warning
        annotations:
          summary: "The failure of one machine would stop {{ $labels.job }}."
          description: Run nodes on at least three machines.

      - alert: RingcacheZoneMissing
        expr: max by (job) (ringcache_cluster_problems{kind="zone-missing"}) == 1
        for: 15m
        labels:
          severity: warning
        annotations:
          summary: "Only some nodes of {{ $labels.job }} have a zone."
          description: cachectl status names the others. Restart them with a zone.

      - alert: RingcacheImportModeOn
        expr: max by (job) (ringcache_cluster_problems{kind="import-mode"}) == 1
        for: 5m
        labels:
          severity: warning
        annotations:
          summary: "No key of {{ $labels.job }} expires or is evicted."
          description: Unless an import is running, send CONFIG SET import-mode no to any node.

      - alert: RingcacheClockSkew
        expr: max by (job) (ringcache_cluster_problems{kind="clock-skew"}) == 1
        for: 5m
        labels:
          severity: warning
        annotations:
          summary: "The clocks of the nodes of {{ $labels.job }} differ by a second or more."
          description: A failover or restart can expire keys early. cachectl status names the nodes. Run NTP on all hosts.

      - alert: RingcachePasswordMismatch
        expr: max by (job) (ringcache_cluster_problems{kind="password-mismatch"}) == 1
        for: 15m
        labels:
          severity: warning
        annotations:
          summary: "The nodes of {{ $labels.job }} have different passwords, or some have none."
          description: cachectl status names the nodes. Send the same CONFIG SET requirepass to every node, and update their files.

      - alert: RingcacheTimeoutMismatch
        expr: max by (job) (ringcache_cluster_problems{kind="timeout-mismatch"}) == 1
        for: 1h
        labels:
          severity: warning
        annotations:
          summary: "The nodes of {{ $labels.job }} differ in node-timeout, and failovers wait for the longest."
          description: Restart the nodes with the same node-timeout, and remove dead members.

      - alert: RingcachePersistenceNotInEffect
        expr: max by (job) (ringcache_cluster_problems{kind="persistence"}) == 1
        for: 15m
        labels:
          severity: critical
        annotations:
          summary: "Persistence is requested in {{ $labels.job }}, but no key is on disk."
          description: Start all nodes with appendonly yes. cachectl status names what is in the way.

      # A node that evicts is expected to be full. A volatile-* policy evicts only keys with a TTL.
      - alert: RingcacheMemoryNearlyFull
        expr: |
          ringcache_memory_used_bytes / (ringcache_memory_limit_bytes > 0) > 0.9
          and ignoring (policy) (
            ringcache_memory_policy_info{policy="noeviction"}
            or ringcache_memory_policy_info{policy=~"volatile-.*"}
              and ignoring (policy) sum without (db) (ringcache_keys_expiring) < 0.1 * sum without (db) (ringcache_keys)
          )
        for: 5m
        labels:
          severity: warning
        annotations:
          summary: "{{ $labels.instance }} uses {{ $value | humanizePercentage }} of maxmemory."
          description: The node has few or no keys that it may evict, so writes will fail with OOM. Raise maxmemory or add a node.

      - alert: RingcacheMachineMemoryNearlyFull
        expr: process_resident_memory_bytes / (ringcache_memory_machine_bytes > 0) > 0.9
        for: 5m
        labels:
          severity: critical
        annotations:
          summary: "{{ $labels.instance }} uses {{ $value | humanizePercentage }} of system memory."
          description: The OOM killer may end the process. Lower maxmemory or add a node.

      - alert: RingcacheWritesRefused
        expr: rate(ringcache_errors_total{code=~"OOM|NOREPLICAS"}[2m]) > 0
        for: 3m
        labels:
          severity: critical
        annotations:
          summary: "{{ $labels.instance }} is rejecting writes with {{ $labels.code }}."
          description: OOM means that maxmemory is reached. NOREPLICAS means that too few replicas are in sync.

      - alert: RingcacheClientsNearLimit
        expr: ringcache_clients_connected / ringcache_clients_limit > 0.9
        for: 5m
        labels:
          severity: warning
        annotations:
          summary: "{{ $labels.instance }} has {{ $value | humanizePercentage }} of its connection limit in use."
          description: Raise maxclients and ulimit -n, or spread the clients over the nodes.

      - alert: RingcacheConnectionsRejected
        expr: increase(ringcache_connections_rejected_total[5m]) > 0
        labels:
          severity: warning
        annotations:
          summary: "{{ $labels.instance }} is rejecting connections."
          description: Raise maxclients and ulimit -n, or spread the clients over the nodes.

      - alert: RingcacheReplicaLagging
        expr: ringcache_replication_lag_bytes / ignoring (replica) group_left () ringcache_replication_lag_limit_bytes > 0.5
        for: 2m
        labels:
          severity: warning
        annotations:
          summary: "{{ $labels.replica }} is lagging behind its primary {{ $labels.instance }}."
          description: If the lag exceeds replica-buffer, the replica needs a full sync. Check its CPU usage and the network.

      - alert: RingcacheLeasesLost
        expr: increase(ringcache_leases_lost_total[15m]) > 3
        labels:
          severity: warning
        annotations:
          summary: "{{ $labels.instance }} lost its lease more than 3 times in 15 minutes."
          description: Requests stall while a node has no lease. Check the network and CPU usage, or raise node-timeout.

      - alert: RingcacheDiskFailing
        expr: ringcache_node_disk_failing == 1
        for: 2m
        labels:
          severity: warning
        annotations:
          summary: "{{ $labels.instance }} cannot write to its data directory."
          description: Run cachectl status to see the disk error. Free up space on the disk, or repair it.

      - alert: RingcacheJournalFailed
        expr: |
          sum without (state) (ringcache_journal_state{state="failed"}) == 1
          or increase(ringcache_journal_failures_total[10m]) > 0
        labels:
          severity: critical
        annotations:
          summary: "The journal of {{ $labels.instance }} has failed."
          description: Its slots fail over, or refuse writes. Run cachectl status to see the cause, and free up or repair the disk.

      - alert: RingcacheJournalSlow
        expr: |
          increase(ringcache_journal_delays_total[5m]) > 0
          or rate(ringcache_journal_sync_seconds_total[5m]) / rate(ringcache_journal_syncs_total[5m]) > 0.5
        for: 10m
        labels:
          severity: warning
        annotations:
          summary: "The disk of {{ $labels.instance }} is too slow for its journal."
          description: Replies wait for the disk. Use a faster one, or add a node.

      # The metric stays 1 until the node restarts.
      - alert: RingcacheJournalDamaged
        expr: ringcache_journal_damaged == 1 unless ringcache_journal_damaged offset 1d == 1
        labels:
          severity: warning
        annotations:
          summary: "{{ $labels.instance }} has found damage in its journal."
          description: Run cachectl doctor, and check the disk.

      - alert: RingcacheJournalTorn
        expr: ringcache_journal_torn_bytes > 0 unless ringcache_journal_torn_bytes offset 1h == ringcache_journal_torn_bytes
        labels:
          severity: warning
        annotations:
          summary: "{{ $labels.instance }} has left out the unsynced end of its journal."
          description: Find out why the machine stopped. The journal needs no repair.

      - alert: RingcacheSlotsWaiting
        expr: max by (job) (ringcache_cluster_slots_waiting) > 0
        for: 15m
        labels:
          severity: warning
        annotations:
          summary: "Slots waiting for their data in {{ $labels.job }}: {{ $value }}."
          description: cachectl status shows which nodes are loading or missing.

      - alert: RingcacheSlotsStuck
        expr: max by (job) (ringcache_cluster_slots_stuck) > 0
        for: 1m
        labels:
          severity: critical
        annotations:
          summary: "Slots without a good copy in {{ $labels.job }}: {{ $value }}."
          description: Requests for their keys fail. Start the missing nodes, or run cachectl recover.

      - alert: RingcacheCommandsSlow
        expr: |
          histogram_quantile(0.99, sum without (command) (rate(ringcache_command_duration_seconds_bucket[5m]))) > 0.02
          and sum without (command) (rate(ringcache_command_duration_seconds_count[5m])) > 10
        for: 10m
        labels:
          severity: warning
        annotations:
          summary: "p99 command latency is above 20 ms on {{ $labels.instance }}."
          description: Run SLOWLOG GET to find the slow commands.

      - alert: RingcacheRebalanceStuck
        expr: max by (job) (ringcache_rebalance_running == 1 and changes(ringcache_rebalance_moved_slots[5m]) == 0)
        for: 15m
        labels:
          severity: warning
        annotations:
          summary: "The rebalance of {{ $labels.job }} is making no progress."
          description: Run cachectl status, and look for a node that is down or out of memory.

      - alert: RingcacheCertificateExpiring
        expr: ringcache_tls_certificate_expiry_timestamp_seconds - time() < 7 * 86400
        for: 5m
        labels:
          severity: warning
        annotations:
          summary: "A TLS certificate ({{ $labels.role }}) of {{ $labels.instance }} has less than 7 days left."
          description: Replace the files. The node reloads them within 10 seconds.

      - alert: RingcacheCertificateReloadFailing
        expr: ringcache_tls_reload_failing == 1
        for: 5m
        labels:
          severity: warning
        annotations:
          summary: "{{ $labels.instance }} cannot reload its TLS certificates."
          description: Run cachectl doctor to see the error, and fix the files before the node restarts.
