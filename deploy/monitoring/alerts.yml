# Prometheus alert rules for Sluice. docs/operations/monitoring.md says what to do about each.
# If one Prometheus scrapes several clusters, give their targets different "cluster" or "namespace" labels.
groups:
  - name: sluice-availability
    rules:
      # A node that is cut off also reports leaderless shards, so the nodes decide only if no gateway reports.
      - alert: SluiceQuorumLost
        expr: |
          min by (cluster, namespace) (sum without (state) (sluice_shards{state=~"no_quorum|no_leader"})) > 0
          or
          (max by (cluster, namespace) (sluiced_shards_leaderless) > 0 unless on (cluster, namespace) sluice_shards)
        for: 30s
        labels: {severity: critical}
        annotations:
          summary: "{{ $value }} shards have no leader and refuse writes."
          description: Run `sluice cluster`, and bring back the nodes or network links that are down.

      - alert: SluiceNodeDown
        expr: |
          max by (cluster, namespace, node) (sluice_node_up and sluice_node_member == 1) == 0
          or
          max by (cluster, namespace, node) (label_replace(sluiced_peer_up, "node", "$1", "peer", "(.*)")) == 0
        for: 1m
        labels: {severity: warning}
        annotations:
          summary: Node {{ $labels.node }} does not respond.
          description: Restart the node, fix its network, or replace it.

      - alert: SluiceUnderReplicated
        expr: |
          sum by (cluster, namespace) (sluiced_shards_under_replicated) > 0
          or
          min by (cluster, namespace) (sluice_shards{state="under_replicated"}) > 0
        for: 15m
        labels: {severity: warning}
        annotations:
          summary: "{{ $value }} shards lack a replica."
          description: Bring back or replace the missing node before another one fails.

      - alert: SluiceGatewayNotReady
        expr: sluice_ready == 0
        for: 1m
        labels: {severity: critical}
        annotations:
          summary: Gateway {{ $labels.instance }} is not ready.
          description: It reaches no majority of the nodes, or they have no quorum. Its log says which nodes it misses.

      - alert: SluiceScrapeFailing
        expr: up{job=~".*sluice.*"} == 0
        for: 5m
        labels: {severity: warning}
        annotations:
          summary: Prometheus cannot scrape {{ $labels.instance }}.
          description: Check that the process runs, and the target's address and token.

      - alert: SluiceNodeStalled
        expr: sluiced_metrics_age_seconds > 10 or sluiced_fsync_running_seconds > 10
        for: 30s
        labels: {severity: critical}
        annotations:
          summary: Node {{ $labels.node }} has been stuck for {{ $value | humanizeDuration }}.
          description: Its event loop or a write to its disk hangs. Check the disk. Restart the node only if the disk responds.

      - alert: SluiceFrequentElections
        expr: increase(sluiced_leader_changes_total[15m]) / (sluiced_replicas > 0) > 5
        for: 15m
        labels: {severity: warning}
        annotations:
          summary: The shards on node {{ $labels.node }} keep changing their leaders.
          description: Look for restarts, packet loss and starved CPUs, or raise --peer-timeout-ms.

      - alert: SluiceReplicaLagging
        expr: sum by (cluster, namespace, peer) (sluiced_peer_lag_entries and sluiced_peer_up == 1) > 10000
        for: 10m
        labels: {severity: warning}
        annotations:
          summary: Node {{ $labels.peer }} lacks {{ $value }} committed entries.
          description: Check its disk and network, and --catch-up-rate if that is set.

      - alert: SluiceWorkStalled
        expr: sum by (cluster, namespace, kind) (sluiced_stalled_activities) > 0
        for: 5m
        labels: {severity: warning}
        annotations:
          summary: Background work of the kind {{ $labels.kind }} makes no progress.
          description: Run `sluice doctor`, which says what it waits for.

      - alert: SluiceRequestsFailing
        expr: |
          sum by (cluster, namespace) (rate(sluice_http_requests_total{route=~"/v1/.*", status=~"429|5.."}[5m]))
          /
          sum by (cluster, namespace) (rate(sluice_http_requests_total{route=~"/v1/.*"}[5m])) > 0.05
        for: 10m
        labels: {severity: warning}
        annotations:
          summary: "{{ $value | humanizePercentage }} of the HTTP requests fail."
          description: Status 429 means overload or a rate quota, 503 and 504 an outage, and 507 a full disk, budget or quota.

  - name: sluice-resources
    rules:
      - alert: SluiceDiskFull
        expr: sluiced_disk_full == 1
        for: 1m
        labels: {severity: critical}
        annotations:
          summary: Node {{ $labels.node }} refuses writes because its disk is full.
          description: Free disk space, remove a pool, or shorten retention.

      - alert: SluiceDiskLow
        expr: |
          (sluiced_disk_free_bytes - sluiced_disk_min_free_bytes) / sluiced_disk_size_bytes < 0.1
          unless sluiced_disk_full == 1
        for: 15m
        labels: {severity: warning}
        annotations:
          summary: Node {{ $labels.node }} can fill only {{ $value | humanizePercentage }} more of its disk.
          description: Add disk space or nodes, or shorten retention.

      - alert: SluiceDiskSlow
        expr: histogram_quantile(0.99, rate(sluiced_fsync_seconds_bucket[5m])) > 0.5 or sluiced_disk_slow == 1
        for: 10m
        labels: {severity: warning}
        annotations:
          summary: The disk of node {{ $labels.node }} is slow.
          description: Check the disk, and what else uses it.

      - alert: SluiceDiskHung
        expr: max_over_time(sluiced_disk_hung[5m]) == 1
        for: 1m
        labels: {severity: warning}
        annotations:
          summary: A write to the disk of node {{ $labels.node }} has hung for over 5 seconds.
          description: Check the disk with dmesg. The node becomes ready again once the disk responds.

      - alert: SluiceScrubFailed
        expr: sluiced_scrub_corrupt_versions + sluiced_scrub_divergent_versions > 0
        for: 1m
        labels: {severity: critical}
        annotations:
          summary: The last scrub of node {{ $labels.node }} left corrupt or divergent versions.
          description: Run sluice cluster scrub --status to list the keys.

      - alert: SluiceScrubOverdue
        expr: sluiced_scrub_age_seconds > 2 * (sluiced_scrub_interval_seconds > 0) + 3600
        for: 10m
        labels: {severity: warning}
        annotations:
          summary: Node {{ $labels.node }} has finished no scrub for two intervals.
          description: Raise --scrub-rate or --scrub-interval-ms.

      - alert: SluiceDiskDamaged
        expr: sluiced_disk_damaged == 1
        for: 1m
        labels: {severity: critical}
        annotations:
          summary: Node {{ $labels.node }} has unreadable data.
          description: Check the disk. The node rebuilds itself once, when all other nodes are healthy.

      - alert: SluiceCompactionFailing
        expr: max by (cluster, namespace, node) (increase(sluice_node_background_errors_total[15m])) > 0
        for: 1m
        labels: {severity: warning}
        annotations:
          summary: Flushes or compactions fail on node {{ $labels.node }}.
          description: Check the disk, and store/LOG in the data directory.

      - alert: SluiceVolatileMemoryLow
        expr: sluiced_memory_used_bytes{budget="volatile"} / sluiced_memory_limit_bytes > 0.9
        for: 5m
        labels: {severity: warning}
        annotations:
          summary: Volatile pools use {{ $value | humanizePercentage }} of their budget on node {{ $labels.node }}.
          description: Delete objects, give the pools a TTL, or raise --volatile-bytes.

      - alert: SluiceClockSkewed
        expr: sluiced_clock_offset_seconds and sluiced_clock_skewed == 1
        for: 2m
        labels: {severity: warning}
        annotations:
          summary: The clock of node {{ $labels.node }} is off by {{ $value | humanizeDuration }}.
          description: Fix the host's time service. Until then, the node gives up leadership.

      - alert: SluiceUpgradeUnfinished
        expr: max by (cluster, namespace) (sluiced_supported_level > sluiced_cluster_level)
        for: 1d
        labels: {severity: info}
        annotations:
          summary: Some nodes run a newer release than the others.
          description: Upgrade the remaining nodes, or roll the upgraded ones back.

  # Every gateway reports the same lambda metrics, so these rules take the maximum over the gateways first.
  - name: sluice-lambdas
    rules:
      - alert: SluiceLambdaFailing
        expr: max by (cluster, namespace, lambda) (max_over_time(sluice_lambda_health{status="failing"}[5m])) == 1
        for: 2m
        labels: {severity: warning}
        annotations:
          summary: Lambda {{ $labels.lambda }} is failing.
          description: "`sluice lambda get {{ $labels.lambda }}` shows the last error and the parked events."

      - alert: SluiceLambdaLagging
        expr: |
          max by (cluster, namespace, lambda) (sluice_lambda_lag_seconds) > 60
          unless max by (cluster, namespace, lambda) (sluice_lambda_health{status=~"ok|limited"}) == 1
        for: 10m
        labels: {severity: warning}
        annotations:
          summary: Lambda {{ $labels.lambda }} is {{ $value | humanizeDuration }} behind.
          description: "`sluice doctor` says what limits it."

  # Every gateway reports all mirrors.
  - name: sluice-mirrors
    rules:
      - alert: SluiceMirrorBehind
        expr: |
          max by (cluster, namespace, mirror, role)
            (sluice_mirror_lag_seconds and (sluice_mirror_behind == 1 or sluice_mirror_failing == 1))
        for: 15m
        labels: {severity: warning}
        annotations:
          summary: Mirror {{ $labels.mirror }} is {{ $value | humanizeDuration }} behind.
          description: Check the link. `sluice mirror ls` shows the error in the cluster that runs the mirror.

      # increase() would miss a gap that is recorded while the gateways are replaced.
      - alert: SluiceMirrorGap
        expr: |
          max by (cluster, namespace, mirror, role) (sluice_mirror_gaps_total)
          >
          min by (cluster, namespace, mirror, role) (min_over_time(sluice_mirror_gaps_total[1h]))
        for: 1m
        labels: {severity: warning}
        annotations:
          summary: Mirror {{ $labels.mirror }} has a new gap, so its target may lack versions.
          description: "`sluice mirror show {{ $labels.mirror }}` gives the span. Raise --hold-age or --hold-bytes."

  # Every gateway reports all inputs, and has already allowed for jitter.
  - name: sluice-inputs
    rules:
      - alert: SluiceInputSilent
        expr: max by (cluster, namespace, input, kind) (sluice_input_silent) == 1
        for: 0s
        labels: {severity: warning}
        annotations:
          summary: The {{ $labels.kind }} {{ $labels.input }} is silent.
          description: "`sluice doctor` says since when, and why. Dismiss a retired one with `sluice input dismiss`."

      - alert: SluiceInputsUnmonitored
        expr: max by (cluster, namespace) (sluice_input_warnings) > 0
        for: 5m
        labels: {severity: warning}
        annotations:
          summary: Some sensors are not monitored, or a notice of silence cannot be written.
          description: "`sluice doctor` names the cause."

      - alert: SluiceReadingsLate
        expr: min by (cluster, namespace, pool) (sluiced_pool_late_age_seconds) < 900
        for: 0s
        labels: {severity: warning}
        annotations:
          summary: The pool {{ $labels.pool }} gets late readings, which the first results of joins and windows lack.
          description: >-
            `sluice doctor` names a key. Raise the pool's lateness, list the writer in the pool's sources, or raise
            the bridge's --delay.
