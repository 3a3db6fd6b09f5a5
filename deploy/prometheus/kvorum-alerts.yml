# Prometheus alert rules for Kvorum. They expect the scrape job to be named "kvorum". The `runbook`
# annotation of each alert is the path of its section in the troubleshooting guide.
# Metrics that only the leader of the system shard reports are wrapped in max(), so that a leader
# change does not reset a pending alert.
# The server decides what is a problem (docs/reference/problems.md). The rules that read other
# metrics need a history, a series per shard, or the scrapes of several nodes.
groups:
  - name: kvorum
    rules:
      # All other critical rules need a running node. This one also fires if there are no targets.
      - alert: KvorumClusterDown
        expr: absent(up{job="kvorum"} == 1)
        for: 2m
        labels: { severity: critical }
        annotations:
          summary: "No Kvorum node is up"
          description: >-
            Prometheus cannot scrape any node, or has found none. Start the nodes. If they are
            running, repair the scrape job, because no other critical alert can fire.
          runbook: docs/operations/troubleshooting.md#kvorumclusterdown
      - alert: KvorumNodeDown
        expr: up{job="kvorum"} == 0
        for: 1m
        labels: { severity: warning }
        annotations:
          summary: "Kvorum node {{ $labels.instance }} is down"
          description: >-
            Prometheus cannot scrape the node. Its shards stay available as long as they have a
            quorum. Read the end of the server log, and restart the node.
          runbook: docs/operations/troubleshooting.md#kvorumnodedown
      - alert: KvorumNoLeader
        expr: max by (shard) (kvorum_raft_leader) == 0
        for: 15s
        labels: { severity: critical }
        annotations:
          summary: "Shard {{ $labels.shard }} has no leader"
          description: >-
            Writes and linearizable reads on this shard fail. Start the nodes that are down, or
            restore the network between them.
          runbook: docs/operations/troubleshooting.md#kvorumnoleader
      - alert: KvorumShardLost
        expr: max(kvorum_problems{code="shard-unavailable",view="leader"})
        for: 15s
        labels: { severity: critical }
        annotations:
          summary: "Some shards have no leader"
          description: >-
            Commands on the keys of these shards fail. Run kvorum status to identify the shards, and
            start the nodes that have their replicas.
          runbook: docs/operations/troubleshooting.md#kvorumshardlost
      - alert: KvorumCopiesMissing
        expr: max(kvorum_copies_missing) > 0
        for: 10m
        labels: { severity: warning }
        annotations:
          summary: "The cluster is under-replicated: {{ $value }} replica(s) missing"
          description: >-
            A node is down, and its replicas have not been re-created on other nodes. Start the
            node, or add a new one.
          runbook: docs/operations/troubleshooting.md#kvorumcopiesmissing
      - alert: KvorumUneven
        expr: max(kvorum_balance_wanted) == 1
        for: 1h
        labels: { severity: warning }
        annotations:
          summary: "The cluster is imbalanced"
          description: >-
            The balancer has recommended rebalancing for an hour. Run kvorum shard plan to see the
            recommendation.
          runbook: docs/operations/troubleshooting.md#kvorumuneven
      # The threshold allows for the leader changes of a rolling restart.
      - alert: KvorumLeaderChanges
        expr: max by (shard) (increase(kvorum_raft_leader_changes_total[15m])) > 9
        labels: { severity: warning }
        annotations:
          summary: "Shard {{ $labels.shard }} changes its leader frequently"
          description: >-
            The leader changed more than 9 times in 15 minutes. Unless nodes are being restarted,
            look for event loop stalls, a slow disk or an unreliable network.
          runbook: docs/operations/troubleshooting.md#kvorumleaderchanges
      - alert: KvorumFollowerBehind
        expr: kvorum_raft_follower_lag_seconds > 10
        for: 2m
        labels: { severity: warning }
        annotations:
          summary: "Node {{ $labels.node }} lags {{ $value | humanizeDuration }} behind the leader of shard {{ $labels.shard }}"
          description: >-
            The shard tolerates one failure fewer until this follower has caught up. Check its disk,
            CPU and network.
          runbook: docs/operations/troubleshooting.md#kvorumfollowerbehind
      - alert: KvorumDiskSlow
        expr: histogram_quantile(0.99, sum by (instance, le) (rate(kvorum_log_write_seconds_bucket[5m]))) > 0.1
        for: 5m
        labels: { severity: warning }
        annotations:
          summary: "The disk of {{ $labels.instance }} is slow"
          description: >-
            The 99th percentile of write-ahead log latency is {{ $value | humanizeDuration }}. Look
            for other processes that use the disk, or move to a faster disk.
          runbook: docs/operations/troubleshooting.md#kvorumdiskslow
      - alert: KvorumDiskShort
        expr: max without (code, severity, view) (kvorum_problems{code="disk-low",view="own"})
        for: 10m
        labels: { severity: warning }
        annotations:
          summary: "{{ $labels.instance }} is running out of disk space"
          description: >-
            Free space is less than twice what the node needs for its own work, or will run out
            within 6 hours. Free disk space or enlarge the disk.
          runbook: docs/operations/troubleshooting.md#kvorumdiskshort
      - alert: KvorumDiskFull
        expr: max without (code, severity, view) (kvorum_problems{code=~"disk-full|log-full",view="own"})
        labels: { severity: critical }
        annotations:
          summary: "The disk of {{ $labels.instance }} is full"
          description: >-
            The node cannot store new data. Free disk space or enlarge the disk. Do not delete files
            in the data directory.
          runbook: docs/operations/troubleshooting.md#kvorumdiskfull
      - alert: KvorumDataDamaged
        expr: max without (code, severity, view) (kvorum_problems{code="data-corrupt",view="own"})
        for: 1m
        labels: { severity: critical }
        annotations:
          summary: "{{ $labels.instance }} has corrupt data that it cannot repair"
          description: >-
            No other replica can supply the corrupt values or groups of keys, so
            commands that need them fail on this node. Start the nodes that are down, or restore a
            backup.
          runbook: docs/operations/troubleshooting.md#kvorumdatadamaged
      - alert: KvorumDiskDamages
        expr: max without (code, severity, view) (kvorum_problems{code="data-repaired",view="own"})
        labels: { severity: warning }
        annotations:
          summary: "The disk of {{ $labels.instance }} has corrupted data"
          description: >-
            The node repaired the data from another replica, and nothing was lost. Check the disk,
            and replace the node if it happens again.
          runbook: docs/operations/troubleshooting.md#kvorumdiskdamages
      - alert: KvorumScrubLate
        expr: max without (code, severity, view) (kvorum_problems{code="scrub-late",view="own"})
        labels: { severity: warning }
        annotations:
          summary: "The scrub on {{ $labels.instance }} is behind schedule"
          description: >-
            The disk is too slow or too busy to verify all data once a week, so corruption may stay
            undetected for longer.
          runbook: docs/operations/troubleshooting.md#kvorumscrublate
      - alert: KvorumCertificateEnds
        expr: min by (instance) (kvorum_certificate_end_seconds) - time() and on (instance) kvorum_problems{code=~"certificate-.*",view="own"}
        labels: { severity: warning }
        annotations:
          summary: "A TLS certificate of {{ $labels.instance }} expires in {{ $value | humanizeDuration }}"
          description: >-
            Clients and other nodes reject an expired certificate. Replace the certificate files.
            The node reloads them automatically.
          runbook: docs/operations/troubleshooting.md#kvorumcertificateends
      - alert: KvorumSnapshotFailed
        expr: max without (code, severity, view) (kvorum_problems{code="snapshot-failed",view="own"})
        for: 5m
        labels: { severity: warning }
        annotations:
          summary: "The last snapshot on {{ $labels.instance }} failed"
          description: >-
            The write-ahead log keeps growing until a snapshot succeeds. The server log has the
            error. The usual cause is a full disk.
          runbook: docs/operations/troubleshooting.md#kvorumsnapshotfailed
      # The alert does not fire for a cluster that has never been backed up.
      - alert: KvorumBackupOld
        expr: max by (job) (kvorum_problems{code="backup-stale",view="leader"})
        for: 1m
        labels: { severity: warning }
        annotations:
          summary: "The latest backup is stale"
          description: >-
            Writes since then cannot be restored from a backup. Check the log of the backup process.
          runbook: docs/operations/troubleshooting.md#kvorumbackupold
      - alert: KvorumSecondRegionBehind
        expr: max by (job) (kvorum_problems{code=~"standby-.*",view="leader"})
        for: 1m
        labels: { severity: warning }
        annotations:
          summary: "The standby cluster is lagging or disconnected"
          description: >-
            The standby cluster is more than a minute behind its primary cluster, or is not applying
            changes. Run kvorum status on the standby cluster to see why.
          runbook: docs/operations/troubleshooting.md#kvorumsecondregionbehind
      - alert: KvorumMemoryNearLimit
        expr: max without (code, severity, view) (kvorum_problems{code="memory-low",view="own"})
        for: 5m
        labels: { severity: warning }
        annotations:
          summary: "The dataset on {{ $labels.instance }} is above 90% of maxmemory"
          description: >-
            At the limit, keys are evicted or writes fail with OOM, depending on maxmemory-policy.
            Raise maxmemory, add nodes or delete keys.
          runbook: docs/operations/troubleshooting.md#kvorummemorynearlimit
      - alert: KvorumValuesStay
        expr: max without (code, severity, view) (kvorum_problems{code="cache-exceeded",view="own"})
        for: 5m
        labels: { severity: warning }
        annotations:
          summary: "{{ $labels.instance }} cannot offload enough data to disk"
          description: >-
            The data in memory exceeds the cache size by more than 10%. Either values cannot be
            written to disk, or the data that must stay in memory is larger than maxmemory.
          runbook: docs/operations/troubleshooting.md#kvorumvaluesstay
      - alert: KvorumMachineMemoryLow
        expr: max without (code, severity, view) (kvorum_problems{code="host-memory-low",view="own"})
        for: 5m
        labels: { severity: critical }
        annotations:
          summary: "{{ $labels.instance }} uses more than 90% of the memory of its host or container"
          description: >-
            The operating system may kill the process. Add memory or lower maxmemory.
          runbook: docs/operations/troubleshooting.md#kvorummachinememorylow
      - alert: KvorumClockOff
        expr: max without (code, severity, view) (kvorum_problems{code="clock-off",view="own"})
        for: 1m
        labels: { severity: warning }
        annotations:
          summary: "The clock of {{ $labels.instance }} is off"
          description: >-
            Keys expire by the clock of the leader, and a leader whose clock is off by more than a
            second transfers leadership. Check time synchronization (NTP) on the host.
          runbook: docs/operations/troubleshooting.md#kvorumclockoff
      - alert: KvorumEventLoopStalls
        expr: >-
          increase(kvorum_event_loop_stall_seconds_count[5m])
          - on (instance) increase(kvorum_event_loop_stall_seconds_bucket{le="0.270533"}[5m]) > 3
        labels: { severity: warning }
        annotations:
          summary: "The event loop of {{ $labels.instance }} stalls repeatedly"
          description: >-
            The node was unresponsive for about 270 ms or longer more than 3 times in 5 minutes.
            Look for slow commands with SLOWLOG GET, and for CPU contention or swapping on the host.
          runbook: docs/operations/troubleshooting.md#kvorumeventloopstalls
      # The last two rules cover the problems that have no rule of their severity above.
      - alert: KvorumCriticalProblem
        expr: max by (job, code) (kvorum_problems{view!="follower",severity="critical",code!~"no-leader|shard-unavailable|disk-full|log-full|data-corrupt|host-memory-low"})
        for: 15s
        labels: { severity: critical }
        annotations:
          summary: "The cluster reports the problem {{ $labels.code }}"
          description: Run kvorum status to see the affected nodes and the remedy.
          runbook: docs/operations/troubleshooting.md#kvorumcriticalproblem
      - alert: KvorumProblem
        expr: max by (job, code) (kvorum_problems{view!="follower",severity!="critical",code!~"node-down|node-lagging|no-failover|standby-behind|backup-stale|disk-low|memory-low|cache-exceeded|data-repaired|scrub-late|snapshot-failed|certificate-expiring|clock-off"})
        for: 5m
        labels: { severity: warning }
        annotations:
          summary: "The cluster reports the problem {{ $labels.code }}"
          description: Run kvorum status to see the affected nodes and the remedy.
          runbook: docs/operations/troubleshooting.md#kvorumproblem
