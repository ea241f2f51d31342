# Alerts for Prometheus. `rule_files: [alerts.yaml]`; docs/operating/monitoring.md has a configuration that goes with them.
# critical: somebody has to come now. warning: somebody has to look today. Each has a section in docs/operating/runbooks.md.
# Prometheus serves the runbooks itself: start it with --web.user-assets=MANUAL, the folder with the installed manual.
groups:
  - name: meridian-region
    rules:
      - alert: MeridianForcedOpen
        expr: max(meridian_postgres_forced_open_seconds) > 0 or max(meridian_databases_forced_open) > 0
        labels: { severity: critical }
        annotations:
          summary: A database is forced open. It writes without a lease, so no other region may take over.
          runbook_url: '{{ $externalURL }}/user/docs/operating/runbooks.html#meridianforcedopen'
      # While this alert fires, those about its effects in the same region are held back.
      - alert: MeridianPostgresDown
        expr: min by (region, id) (meridian_postgres_down) > 0
        for: 30s
        labels: { severity: critical }
        annotations:
          summary: PostgreSQL is down in {{ $labels.region }}. Its agent {{ $labels.id }} is running, and finds no primary.
          runbook_url: '{{ $externalURL }}/user/docs/operating/runbooks.html#meridianpostgresdown'
      - alert: MeridianRegionNotWriting
        expr: max by (region) (meridian_region_ready) == 0 unless on (region) ALERTS{alertname="MeridianPostgresDown",alertstate="firing"}
        for: 1m
        labels: { severity: critical }
        annotations:
          summary: Region {{ $labels.region }} takes no writes.
          runbook_url: '{{ $externalURL }}/user/docs/operating/runbooks.html#meridianregionnotwriting'
      # Prometheus drops the series of a target that does not answer. Only `up` stays, and it has no label `region`, so the
      # region of a target comes from the metrics of the last week. Service discovery may drop the targets too: then the
      # region is missed for 30 minutes.
      - alert: MeridianRegionDown
        expr: |
          group by (region) (
            (last_over_time(meridian_region_ready[7d]) and on (job, instance) up) or last_over_time(meridian_region_ready[30m])
          ) unless on (region) meridian_region_ready
        for: 1m
        labels: { severity: critical }
        annotations:
          summary: No server of region {{ $labels.region }} tells Prometheus its state. They are down, cut off, or stuck in their start.
          runbook_url: '{{ $externalURL }}/user/docs/operating/runbooks.html#meridianregiondown'
      - alert: MeridianUnmonitored
        expr: absent(meridian_region_ready)
        for: 5m
        labels: { severity: critical }
        annotations:
          summary: No region server tells Prometheus its state, so most other alerts cannot fire.
          runbook_url: '{{ $externalURL }}/user/docs/operating/runbooks.html#meridianunmonitored'
      - alert: MeridianFailoverNeeded
        expr: max by (owner) (meridian_ranges_awaiting_failover) > 0
        labels: { severity: critical }
        annotations:
          summary: '{{ $labels.owner }} is silent, and a person must decide. To see the cost and accept it: meridian region failover {{ $labels.owner }}'
          runbook_url: '{{ $externalURL }}/user/docs/operating/runbooks.html#meridianfailoverneeded'
      - alert: MeridianRegionTaken
        expr: max by (outcome) (meridian_operations{kind="takeover"}) > 0
        labels: { severity: critical }
        annotations:
          summary: A region fell silent within the last hour. Its ranges were taken over, or waited for it.
          runbook_url: '{{ $externalURL }}/user/docs/operating/runbooks.html#meridianregiontaken'
      - alert: MeridianTakeoversPaused
        expr: max(meridian_takeovers_paused) == 1
        labels: { severity: warning }
        annotations:
          summary: Automatic takeovers are paused. The ranges of a lost region would take no writes.
          runbook_url: '{{ $externalURL }}/user/docs/operating/runbooks.html#meridiantakeoverspaused'
      - alert: MeridianProcessDown
        expr: up{job="meridian"} == 0
        for: 2m
        labels: { severity: warning }
        annotations:
          summary: '{{ $labels.instance }} does not answer Prometheus.'
          runbook_url: '{{ $externalURL }}/user/docs/operating/runbooks.html#meridianprocessdown'
      - alert: MeridianRegionLeaseShort
        expr: min by (region) (min_over_time(meridian_region_lease_remaining_seconds[5m])) < 3
        for: 5m
        labels: { severity: warning }
        annotations:
          summary: The lease of region {{ $labels.region }} is renewed late, with {{ $value | humanizeDuration }} left.
          runbook_url: '{{ $externalURL }}/user/docs/operating/runbooks.html#meridianregionleaseshort'

  - name: meridian-stores
    rules:
      - alert: MeridianStoreElections
        expr: max by (region, tier) (delta(meridian_store_raft_term[1h])) > 3
        labels: { severity: warning }
        annotations:
          summary: The etcd of the {{ $labels.tier }} tier, seen from {{ $labels.region }}, elected a leader {{ $value | humanize }} times in an hour.
          runbook_url: '{{ $externalURL }}/user/docs/operating/runbooks.html#meridianstoreelections'
      - alert: MeridianCommitsFailing
        expr: |
          sum by (region, tier) (rate(meridian_commit_seconds_count{outcome="failed"}[2m]))
            / sum by (region, tier) (rate(meridian_commit_seconds_count[2m])) > 0.1
        for: 2m
        labels: { severity: critical }
        annotations:
          summary: '{{ $value | humanizePercentage }} of the commits of {{ $labels.region }} at the {{ $labels.tier }} tier fail.'
          runbook_url: '{{ $externalURL }}/user/docs/operating/runbooks.html#meridiancommitsfailing'
      - alert: MeridianCommitsSlow
        expr: histogram_quantile(0.99, sum by (region, tier, le) (rate(meridian_commit_seconds_bucket[5m]))) > 1
        for: 10m
        labels: { severity: warning }
        annotations:
          summary: One in a hundred commits of {{ $labels.region }} at the {{ $labels.tier }} tier takes {{ $value | humanizeDuration }}.
          runbook_url: '{{ $externalURL }}/user/docs/operating/runbooks.html#meridiancommitsslow'
      - alert: MeridianStoreFilling
        expr: max by (region, tier) (meridian_store_bytes / (meridian_store_quota_bytes > 0)) > 0.8
        for: 15m
        labels: { severity: critical }
        annotations:
          summary: The etcd of the {{ $labels.tier }} tier, seen from {{ $labels.region }}, has used {{ $value | humanizePercentage }} of its quota.
          runbook_url: '{{ $externalURL }}/user/docs/operating/runbooks.html#meridianstorefilling'

  - name: meridian-nodes
    rules:
      - alert: MeridianTwoLeaders
        expr: sum by (region) (meridian_node_shards{role="serving"}) > max by (region) (meridian_shards)
        for: 1m
        labels: { severity: critical }
        annotations:
          summary: Nodes of {{ $labels.region }} lead more shards than there are. An old leader has not learnt that it was replaced.
          runbook_url: '{{ $externalURL }}/user/docs/operating/runbooks.html#meridiantwoleaders'
      - alert: MeridianNodeEpochBehind
        expr: max by (region, node) (meridian_stale_leader_epochs) > 1
        for: 1m
        labels: { severity: critical }
        annotations:
          summary: Node {{ $labels.node }} serves a shard with an epoch that is {{ $value }} behind that of {{ $labels.region }}.
          runbook_url: '{{ $externalURL }}/user/docs/operating/runbooks.html#meridiannodeepochbehind'
      - alert: MeridianShardsLeaderless
        expr: max by (region) (meridian_shards_leaderless) > 0 unless on (region) ALERTS{alertname="MeridianPostgresDown",alertstate="firing"}
        for: 1m
        labels: { severity: critical }
        annotations:
          summary: '{{ $value }} shards of {{ $labels.region }} have no leader.'
          runbook_url: '{{ $externalURL }}/user/docs/operating/runbooks.html#meridianshardsleaderless'
      - alert: MeridianNodesSilentTogether
        expr: max by (region) (meridian_nodes_held_back) > 0
        for: 30s
        labels: { severity: critical }
        annotations:
          summary: '{{ $value }} nodes of {{ $labels.region }} fell silent at once. It may be the network.'
          runbook_url: '{{ $externalURL }}/user/docs/operating/runbooks.html#meridiannodessilenttogether'
      - alert: MeridianNodeDown
        expr: max by (region) (meridian_nodes{status="down"}) > 0 unless on (region) ALERTS{alertname="MeridianPostgresDown",alertstate="firing"}
        for: 10m
        labels: { severity: warning }
        annotations:
          summary: '{{ $value }} nodes of {{ $labels.region }} are down.'
          runbook_url: '{{ $externalURL }}/user/docs/operating/runbooks.html#meridiannodedown'
      - alert: MeridianReplicasMissing
        expr: max by (region) (meridian_replicas_wanted - meridian_replicas_up) > 0 unless on (region) ALERTS{alertname="MeridianPostgresDown",alertstate="firing"}
        for: 30m
        labels: { severity: warning }
        annotations:
          summary: '{{ $value }} replicas are missing in {{ $labels.region }}.'
          runbook_url: '{{ $externalURL }}/user/docs/operating/runbooks.html#meridianreplicasmissing'
      - alert: MeridianQuarantine
        expr: sum by (region) (meridian_node_quarantined_entries) > 0
        labels: { severity: warning }
        annotations:
          summary: Nodes of {{ $labels.region }} keep writes that a takeover lost. A person has to decide about them.
          runbook_url: '{{ $externalURL }}/user/docs/operating/runbooks.html#meridianquarantine'

  - name: meridian-postgres
    rules:
      - alert: MeridianPostgresPromoted
        expr: time() - (meridian_postgres_promoted_timestamp_seconds > 0) < 900
        labels: { severity: warning }
        annotations:
          summary: A physical standby was promoted in {{ $labels.region }}, at {{ $labels.id }}. Check whether commits were lost.
          runbook_url: '{{ $externalURL }}/user/docs/operating/runbooks.html#meridianpostgrespromoted'
      - alert: MeridianPostgresBehind
        expr: meridian_postgres_behind_seconds > 60
        for: 5m
        labels: { severity: warning }
        annotations:
          summary: The database of {{ $labels.region }} is {{ $value | humanizeDuration }} behind an owner. A takeover would lose that much.
          runbook_url: '{{ $externalURL }}/user/docs/operating/runbooks.html#meridianpostgresbehind'
      - alert: MeridianPostgresApplyBusy
        expr: avg_over_time(meridian_postgres_apply_busy_ratio[2m]) > 0.7
        for: 5m
        labels: { severity: warning }
        annotations:
          summary: The apply worker at {{ $labels.id }} for {{ $labels.source }} is busy {{ $value | humanizePercentage }} of the time.
          runbook_url: '{{ $externalURL }}/user/docs/operating/runbooks.html#meridianpostgresapplybusy'
      - alert: MeridianPostgresBadRow
        expr: meridian_postgres_bad_row > 0
        for: 1m
        labels: { severity: warning }
        annotations:
          summary: 'At {{ $labels.id }}, {{ $labels.reason }}.'
          runbook_url: '{{ $externalURL }}/user/docs/operating/runbooks.html#meridianpostgresbadrow'
      - alert: MeridianPostgresBlocked
        expr: meridian_postgres_blocked_shards > 0
        for: 5m
        labels: { severity: warning }
        annotations:
          summary: '{{ $value }} shards make no progress at {{ $labels.id }}.'
          runbook_url: '{{ $externalURL }}/user/docs/operating/runbooks.html#meridianpostgresblocked'
      - alert: MeridianPostgresSlotFilling
        expr: meridian_postgres_slot_bytes{part="held"} / ignoring (part) meridian_postgres_slot_bytes{part="limit"} > 0.5
        for: 5m
        labels: { severity: warning }
        annotations:
          summary: A replication slot at {{ $labels.id }} holds {{ $value | humanizePercentage }} of the WAL that it may hold.
          runbook_url: '{{ $externalURL }}/user/docs/operating/runbooks.html#meridianpostgresslotfilling'
      - alert: MeridianPostgresManyStreams
        expr: meridian_postgres_streams > 16
        for: 30m
        labels: { severity: warning }
        annotations:
          summary: The database of {{ $labels.id }} decodes its WAL for {{ $value }} streams.
          runbook_url: '{{ $externalURL }}/user/docs/operating/runbooks.html#meridianpostgresmanystreams'
      - alert: MeridianPostgresAsynchronous
        expr: meridian_postgres_asynchronous_shards > 0
        for: 5m
        labels: { severity: critical }
        annotations:
          summary: Commits of {{ $value }} shards at {{ $labels.id }} do not wait for the synchronous standby.
          runbook_url: '{{ $externalURL }}/user/docs/operating/runbooks.html#meridianpostgresasynchronous'
      - alert: MeridianPostgresProxyNotReady
        expr: meridian_postgres_proxy_ready == 0
        for: 2m
        labels: { severity: critical }
        annotations:
          summary: '{{ $labels.id }} takes no sessions.'
          runbook_url: '{{ $externalURL }}/user/docs/operating/runbooks.html#meridianpostgresproxynotready'
      - alert: MeridianPostgresStatementsRefused
        expr: meridian_postgres_proxy_refused_statements > 0
        for: 1m
        labels: { severity: warning }
        annotations:
          summary: '{{ $labels.id }} refuses statements of the application. meridian status names them.'
          runbook_url: '{{ $externalURL }}/user/docs/operating/runbooks.html#meridianpostgresstatementsrefused'

  - name: meridian-changes
    rules:
      - alert: MeridianMovesFailing
        expr: |
          max by (region, kind) (meridian_operations{kind!="takeover", outcome="aborted"})
            / sum by (region, kind) (max by (region, kind, outcome) (meridian_operations{kind!="takeover"})) > 0.05
        labels: { severity: warning }
        annotations:
          summary: '{{ $value | humanizePercentage }} of the operations of kind {{ $labels.kind }}, seen from {{ $labels.region }}, failed in the last hour.'
          runbook_url: '{{ $externalURL }}/user/docs/operating/runbooks.html#meridianmovesfailing'
      - alert: MeridianVersionsDiffer
        expr: count(count by (version) (meridian_info)) > 1
        for: 1d
        labels: { severity: warning }
        annotations:
          summary: Processes have run {{ $value }} versions for a day. An upgrade has stopped halfway.
          runbook_url: '{{ $externalURL }}/user/docs/operating/runbooks.html#meridianversionsdiffer'
      - alert: MeridianRecordsUnreadable
        expr: max by (region) (meridian_records_unreadable) > 0
        for: 1m
        labels: { severity: critical }
        annotations:
          summary: Servers of {{ $labels.region }} pass over {{ $value }} records that they cannot read.
          runbook_url: '{{ $externalURL }}/user/docs/operating/runbooks.html#meridianrecordsunreadable'
      - alert: MeridianNotRehearsed
        expr: >-
          time() - max by (region) (meridian_drill_rehearsed_timestamp_seconds) > 90 * 86400
          and on (region) max by (region) (meridian_drills_allowed) == 1
        for: 30m
        labels: { severity: warning }
        annotations:
          summary: The loss of {{ $labels.region }} has not been rehearsed for 90 days, or never.
          runbook_url: '{{ $externalURL }}/user/docs/operating/runbooks.html#meridiannotrehearsed'
      - alert: MeridianBackupOverdue
        # A server that is cut off from the global tier does not know of newer backups.
        expr: min by (place) (meridian_backup_age_seconds) > max by (place) (meridian_backup_max_age_seconds)
        for: 5m
        labels: { severity: warning }
        annotations:
          summary: The place {{ $labels.place }} has had no good backup for {{ $value | humanizeDuration }}.
          runbook_url: '{{ $externalURL }}/user/docs/operating/runbooks.html#meridianbackupoverdue'
      - alert: MeridianRolloutHalted
        # The median: a server that is cut off from the global tier does not see a retry.
        expr: quantile by (subject) (0.5, meridian_rollout_state{state="halted"}) > 0
        for: 5m
        labels: { severity: warning }
        annotations:
          summary: The rollout of {{ $labels.subject }} has halted.
          runbook_url: '{{ $externalURL }}/user/docs/operating/runbooks.html#meridianrollouthalted'
      - alert: MeridianRolloutTargetsFailing
        # Also after the end of a rollout: a target that returns may fail to catch up.
        expr: |
          sum by (region, subject) (meridian_rollout_targets{state="failed"}) > 0
            unless on (subject) meridian_rollout_state{state="halted"} == 1
        for: 15m
        labels: { severity: warning }
        annotations:
          summary: '{{ $value }} targets in {{ $labels.region }} fail to apply {{ $labels.subject }}.'
          runbook_url: '{{ $externalURL }}/user/docs/operating/runbooks.html#meridianrollouttargetsfailing'
      - alert: MeridianAuditNotCopied
        expr: meridian_audit_late_seconds > 300
        labels: { severity: warning }
        annotations:
          summary: '{{ $labels.id }} has not copied audit records for {{ $value | humanizeDuration }}.'
          runbook_url: '{{ $externalURL }}/user/docs/operating/runbooks.html#meridianauditnotcopied'
      - alert: MeridianWebhookLate
        # The median: a server that is cut off from the global tier sees neither new events nor their delivery.
        expr: quantile by (webhook) (0.5, meridian_webhook_late_seconds) > 300
        for: 1m
        labels: { severity: warning }
        annotations:
          summary: Events wait for the webhook {{ $labels.webhook }}, the oldest for {{ $value | humanizeDuration }}.
          runbook_url: '{{ $externalURL }}/user/docs/operating/runbooks.html#meridianwebhooklate'
      - alert: MeridianDutyFailing
        expr: meridian_duty_failing_seconds > 600
        labels: { severity: warning }
        annotations:
          summary: The side duty "{{ $labels.duty }}" of {{ $labels.id }} has failed for {{ $value | humanizeDuration }}.
          runbook_url: '{{ $externalURL }}/user/docs/operating/runbooks.html#meridiandutyfailing'
      - alert: MeridianFeedBehind
        expr: max by (region, source) (meridian_feed_age_seconds) > 10 or max by (region, source) (meridian_feed_lag_revisions) > 1000
        for: 2m
        labels: { severity: warning }
        annotations:
          summary: Routers of {{ $labels.region }} learn late what changes in {{ $labels.source }}.
          runbook_url: '{{ $externalURL }}/user/docs/operating/runbooks.html#meridianfeedbehind'

  - name: meridian-machines
    rules:
      - alert: MeridianClocksApart
        expr: max by (region, target) (abs(meridian_clock_offset_seconds)) > 0.25
        for: 2m
        labels: { severity: warning }
        annotations:
          summary: The clocks of {{ $labels.region }} and {{ $labels.target }} differ by {{ $value | humanizeDuration }}.
          runbook_url: '{{ $externalURL }}/user/docs/operating/runbooks.html#meridianclocksapart'
      - alert: MeridianDiskFilling
        expr: meridian_disk_bytes{part="free"} / ignoring (part) meridian_disk_bytes{part="size"} < 0.1
        for: 5m
        labels: { severity: critical }
        annotations:
          summary: The disk of {{ $labels.id }} has {{ $value | humanizePercentage }} left.
          runbook_url: '{{ $externalURL }}/user/docs/operating/runbooks.html#meridiandiskfilling'
      - alert: MeridianCertificateExpires
        expr: meridian_certificate_left_ratio < 0.25
        for: 1m
        labels: { severity: critical }
        annotations:
          summary: The certificate of {{ $labels.id }} has {{ $value | humanizePercentage }} of its life left.
          runbook_url: '{{ $externalURL }}/user/docs/operating/runbooks.html#meridiancertificateexpires'
      - alert: MeridianListenerCertificateExpires
        expr: min by (region, kind, address) (meridian_listener_certificate_left_ratio) < 0.25
        for: 5m
        labels: { severity: critical }
        annotations:
          summary: '{{ $labels.kind }} at {{ $labels.address }} presents a certificate with {{ $value | humanizePercentage }} of its life left.'
          runbook_url: '{{ $externalURL }}/user/docs/operating/runbooks.html#meridianlistenercertificateexpires'
      - alert: MeridianListenerRootsDiffer
        expr: min by (region, kind, address) (meridian_listener_roots_same) == 0
        for: 30m
        labels: { severity: warning }
        annotations:
          summary: '{{ $labels.kind }} at {{ $labels.address }} accepts other root CAs than the servers of {{ $labels.region }}.'
          runbook_url: '{{ $externalURL }}/user/docs/operating/runbooks.html#meridianlistenerrootsdiffer'
      - alert: MeridianEventLoopSlow
        expr: histogram_quantile(0.99, sum by (region, id, le) (rate(meridian_event_loop_delay_seconds_bucket[5m]))) > 0.25
        for: 10m
        labels: { severity: warning }
        annotations:
          summary: '{{ $labels.id }} reacts up to {{ $value | humanizeDuration }} late.'
          runbook_url: '{{ $externalURL }}/user/docs/operating/runbooks.html#meridianeventloopslow'
