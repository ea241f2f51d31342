import { spawnSync } from 'node:child_process'
import { readFileSync, writeFileSync } from 'node:fs'
import { join } from 'node:path'
import { tempDir } from '@meridian/testkit'
import { describe, expect, it } from 'vitest'
import { parse, stringify } from 'yaml'
import { HOME } from '@meridian/cli'

interface Rule {
  readonly alert: string
  readonly labels: { readonly severity: string }
  readonly annotations: { readonly summary: string; readonly runbook_url: string }
}

const FILE = join(HOME, 'regions/monitoring/alerts.yaml')
const rules = (parse(readFileSync(FILE, 'utf8')) as { groups: { rules: Rule[] }[] }).groups.flatMap(
  (group) => group.rules,
)

it('every alert has a severity and a section in the runbooks', () => {
  const runbooks = readFileSync(join(HOME, 'docs/operating/runbooks.md'), 'utf8')
  const sections = [...runbooks.matchAll(/^## (Meridian\w+)$/gm)].map(([, alert = '']) => alert)
  expect(sections.toSorted()).toEqual(rules.map(({ alert }) => alert).toSorted())
  for (const { alert, labels, annotations } of rules) {
    expect(['critical', 'warning'], alert).toContain(labels.severity)
    expect(annotations.runbook_url).toBe(`{{ $externalURL }}/user/docs/operating/runbooks.html#${alert.toLowerCase()}`)
    // Of a sentence, a person in a hurry reads the first words.
    expect(annotations.summary.length, alert).toBeLessThan(160)
  }
})

/** Series of a region that is well, in the notation of promtool: `a+bxn` is a, a+b, and so on. */
const WELL: Readonly<Record<string, string>> = {
  'up{job="meridian",instance="eu"}': '1x1600',
  'up{job="meridian",instance="us"}': '1x1600',
  'meridian_region_ready{job="meridian",instance="us",region="us"}': '1x1600',
  // A region that was removed, with its targets.
  'up{job="meridian",instance="old"}': '1x9 stale',
  'meridian_region_ready{job="meridian",instance="old",region="old"}': '1x9 stale',
  'meridian_duty_failing_seconds{region="eu",id="s1",duty="janitor"}': '0+60x5 stale',
  'meridian_info{version="0.3.0",id="s1"}': '1x1600',
  'meridian_info{version="0.3.0",id="n1"}': '1x1600',
  'meridian_region_ready{region="eu",id="s1"}': '1x1600',
  'meridian_region_ready{region="eu",id="s2"}': '0x1600',
  'meridian_operations{region="eu",kind="transfer",outcome="done"}': '100x1600',
  'meridian_operations{region="eu",kind="transfer",outcome="aborted"}': '2x1600',
  'meridian_region_lease_remaining_seconds{region="eu"}': '7x1600',
  'meridian_store_raft_term{region="eu",tier="global"}': '4x1600',
  'meridian_commit_seconds_count{region="eu",tier="global",outcome="committed"}': '0+60x1600',
  'meridian_commit_seconds_count{region="eu",tier="global",outcome="failed"}': '0+1x1600',
  'meridian_commit_seconds_bucket{region="eu",tier="global",outcome="committed",le="0.3"}': '0+60x1600',
  'meridian_commit_seconds_bucket{region="eu",tier="global",outcome="committed",le="2.5"}': '0+60x1600',
  'meridian_commit_seconds_bucket{region="eu",tier="global",outcome="committed",le="+Inf"}': '0+60x1600',
  'meridian_store_bytes{region="eu",tier="global"}': '50x1600',
  'meridian_store_quota_bytes{region="eu",tier="global"}': '100x1600',
  'meridian_node_shards{region="eu",id="n1",role="serving"}': '4x1600',
  'meridian_node_shards{region="eu",id="n2",role="serving"}': '4x1600',
  'meridian_rollout_state{region="eu",subject="schema/shop",state="halted"}': '0x1600',
  'meridian_rollout_state{region="eu",subject="schema/shop",state="running"}': '1x1600',
  'meridian_rollout_targets{region="eu",subject="schema/shop",state="failed"}': '0x1600',
  'meridian_shards{region="eu"}': '8x1600',
  'meridian_stale_leader_epochs{region="eu",id="s1",node="n1"}': '1x1600',
  'meridian_shards_leaderless{region="eu"}': '0x1600',
  'meridian_nodes_held_back{region="eu"}': '0x1600',
  'meridian_nodes{region="eu",status="up"}': '3x1600',
  'meridian_replicas_wanted{region="eu"}': '24x1600',
  'meridian_replicas_up{region="eu"}': '24x1600',
  'meridian_node_quarantined_entries{region="eu",id="n1"}': '0x1600',
  'meridian_records_unreadable{region="eu"}': '0x1600',
  'meridian_takeovers_paused{region="eu"}': '0x1600',
  'meridian_ranges_awaiting_failover{region="eu",owner="us"}': '0x1600',
  'meridian_databases_forced_open{region="eu"}': '0x1600',
  'meridian_postgres_forced_open_seconds{region="eu",id="a"}': '0x1600',
  // The time of these tests begins at 0: eu rehearsed 88 days before, and us, where drills are off, 91 days before.
  'meridian_drills_allowed{region="eu"}': '1x1600',
  'meridian_drill_rehearsed_timestamp_seconds{region="eu"}': `-${88 * 86_400}x1600`,
  'meridian_drills_allowed{region="us"}': '0x1600',
  'meridian_drill_rehearsed_timestamp_seconds{region="us"}': `-${91 * 86_400}x1600`,
  'meridian_postgres_down{region="eu",id="a"}': '0x1600',
  'meridian_postgres_promoted_timestamp_seconds{region="eu",id="a"}': '0x1600',
  'meridian_postgres_behind_seconds{region="eu",id="a"}': '2x1600',
  'meridian_postgres_blocked_shards{region="eu",id="a"}': '0x1600',
  'meridian_postgres_slot_bytes{region="eu",id="a",part="held"}': '10x1600',
  'meridian_postgres_slot_bytes{region="eu",id="a",part="limit"}': '100x1600',
  'meridian_postgres_apply_busy_ratio{region="eu",id="a",source="b"}': '0.5x1600',
  'meridian_postgres_asynchronous_shards{region="eu",id="a"}': '0x1600',
  'meridian_postgres_proxy_ready{region="eu",id="p"}': '1x1600',
  'meridian_postgres_proxy_refused_statements{region="eu",id="p"}': '0x1600',
  'meridian_postgres_streams{region="eu",id="a"}': '16x1600',
  'meridian_backup_age_seconds{region="eu",place="main"}': '3600x1600',
  // This server is cut off, and knows only an older backup.
  'meridian_backup_age_seconds{region="us",place="main"}': '90000x1600',
  'meridian_backup_max_age_seconds{region="eu",place="main"}': '7200x1600',
  'meridian_audit_late_seconds{region="eu",id="s1",store="global"}': '0x1600',
  'meridian_webhook_late_seconds{region="eu",id="s1",webhook="pager"}': '20x1600',
  'meridian_feed_age_seconds{region="eu",source="global"}': '1x1600',
  'meridian_feed_lag_revisions{region="eu",source="global"}': '9x1600',
  'meridian_clock_offset_seconds{region="eu",target="us"}': '0.01x1600',
  'meridian_disk_bytes{id="n1",part="free"}': '50x1600',
  'meridian_disk_bytes{id="n1",part="size"}': '100x1600',
  'meridian_certificate_left_ratio{region="eu",id="n1"}': '0.6x1600',
  'meridian_listener_certificate_left_ratio{region="eu",kind="nats",address="a:1"}': '0.6x1600',
  'meridian_listener_roots_same{region="eu",kind="etcd",address="a:2"}': '1x1600',
  'meridian_event_loop_delay_seconds_bucket{region="eu",id="n1",le="0.01"}': '0+600x1600',
  'meridian_event_loop_delay_seconds_bucket{region="eu",id="n1",le="1"}': '0+600x1600',
  'meridian_event_loop_delay_seconds_bucket{region="eu",id="n1",le="+Inf"}': '0+600x1600',
}

/** What is different when an alert is due. */
const ILL: Readonly<Record<string, Readonly<Record<string, string>>>> = {
  MeridianRegionNotWriting: { 'meridian_region_ready{region="eu",id="s1"}': '0x1600' },
  // The servers answer, and wait for a tier.
  MeridianRegionDown: { 'meridian_region_ready{job="meridian",instance="us",region="us"}': '1x9 stale' },
  MeridianUnmonitored: Object.fromEntries(
    Object.keys(WELL).flatMap((series) => (series.startsWith('meridian_region_ready') ? [[series, '_']] : [])),
  ),
  MeridianDutyFailing: { 'meridian_duty_failing_seconds{region="eu",id="s1",duty="janitor"}': '0+60x1600' },
  MeridianFailoverNeeded: { 'meridian_ranges_awaiting_failover{region="eu",owner="us"}': '3x1600' },
  MeridianRegionTaken: { 'meridian_operations{region="eu",kind="takeover",outcome="done"}': '1x1600' },
  MeridianProcessDown: { 'up{job="meridian",instance="eu"}': '0x1600' },
  MeridianRegionLeaseShort: { 'meridian_region_lease_remaining_seconds{region="eu"}': '7 2x1600' },
  MeridianStoreElections: { 'meridian_store_raft_term{region="eu",tier="global"}': '4+0.1x1600' },
  MeridianCommitsFailing: {
    'meridian_commit_seconds_count{region="eu",tier="global",outcome="failed"}': '0+10x1600',
  },
  MeridianCommitsSlow: {
    'meridian_commit_seconds_bucket{region="eu",tier="global",outcome="committed",le="0.3"}': '0+30x1600',
  },
  MeridianStoreFilling: { 'meridian_store_bytes{region="eu",tier="global"}': '85x1600' },
  MeridianTwoLeaders: { 'meridian_node_shards{region="eu",id="n2",role="serving"}': '5x1600' },
  MeridianNodeEpochBehind: { 'meridian_stale_leader_epochs{region="eu",id="s1",node="n1"}': '2x1600' },
  MeridianShardsLeaderless: { 'meridian_shards_leaderless{region="eu"}': '1x1600' },
  MeridianNodesSilentTogether: { 'meridian_nodes_held_back{region="eu"}': '2x1600' },
  MeridianNodeDown: { 'meridian_nodes{region="eu",status="down"}': '1x1600' },
  MeridianReplicasMissing: { 'meridian_replicas_up{region="eu"}': '23x1600' },
  MeridianQuarantine: { 'meridian_node_quarantined_entries{region="eu",id="n1"}': '1x1600' },
  // The alerts for its effects stay quiet.
  MeridianPostgresDown: {
    'meridian_postgres_down{region="eu",id="a"}': '1x1600',
    'meridian_region_ready{region="eu",id="s1"}': '0x1600',
    'meridian_shards_leaderless{region="eu"}': '1x1600',
    'meridian_nodes{region="eu",status="down"}': '1x1600',
    'meridian_replicas_up{region="eu"}': '23x1600',
  },
  MeridianPostgresPromoted: { 'meridian_postgres_promoted_timestamp_seconds{region="eu",id="a"}': '0+60x1600' },
  MeridianPostgresBehind: { 'meridian_postgres_behind_seconds{region="eu",id="a"}': '0+60x1600' },
  MeridianPostgresApplyBusy: { 'meridian_postgres_apply_busy_ratio{region="eu",id="a",source="b"}': '0.8x1600' },
  MeridianPostgresBadRow: { 'meridian_postgres_bad_row{region="eu",id="a",reason="why"}': '1x1600' },
  MeridianPostgresBlocked: { 'meridian_postgres_blocked_shards{region="eu",id="a"}': '1x1600' },
  MeridianPostgresSlotFilling: { 'meridian_postgres_slot_bytes{region="eu",id="a",part="held"}': '60x1600' },
  MeridianPostgresManyStreams: { 'meridian_postgres_streams{region="eu",id="a"}': '17x1600' },
  MeridianPostgresAsynchronous: { 'meridian_postgres_asynchronous_shards{region="eu",id="a"}': '1x1600' },
  MeridianPostgresProxyNotReady: { 'meridian_postgres_proxy_ready{region="eu",id="p"}': '0x1600' },
  MeridianPostgresStatementsRefused: { 'meridian_postgres_proxy_refused_statements{region="eu",id="p"}': '1x1600' },
  MeridianMovesFailing: { 'meridian_operations{region="eu",kind="transfer",outcome="aborted"}': '10x1600' },
  MeridianVersionsDiffer: { 'meridian_info{version="0.4.0",id="n2"}': '1x1600' },
  MeridianForcedOpen: { 'meridian_postgres_forced_open_seconds{region="eu",id="a"}': '3600x1600' },
  MeridianTakeoversPaused: { 'meridian_takeovers_paused{region="eu"}': '1x1600' },
  MeridianRecordsUnreadable: { 'meridian_records_unreadable{region="eu"}': '1x1600' },
  MeridianNotRehearsed: { 'meridian_drill_rehearsed_timestamp_seconds{region="eu"}': `-${91 * 86_400}x1600` },
  MeridianBackupOverdue: { 'meridian_backup_age_seconds{region="eu",place="main"}': '7000+60x1600' },
  MeridianRolloutHalted: { 'meridian_rollout_state{region="eu",subject="schema/shop",state="halted"}': '1x1600' },
  MeridianRolloutTargetsFailing: {
    'meridian_rollout_targets{region="eu",subject="schema/shop",state="failed"}': '2x1600',
  },
  MeridianAuditNotCopied: { 'meridian_audit_late_seconds{region="eu",id="s1",store="global"}': '600x1600' },
  MeridianWebhookLate: { 'meridian_webhook_late_seconds{region="eu",id="s1",webhook="pager"}': '0+60x1600' },
  MeridianFeedBehind: { 'meridian_feed_age_seconds{region="eu",source="global"}': '20x1600' },
  MeridianClocksApart: { 'meridian_clock_offset_seconds{region="eu",target="us"}': '-0.4x1600' },
  MeridianDiskFilling: { 'meridian_disk_bytes{id="n1",part="free"}': '9x1600' },
  MeridianCertificateExpires: { 'meridian_certificate_left_ratio{region="eu",id="n1"}': '0.2x1600' },
  MeridianListenerCertificateExpires: {
    'meridian_listener_certificate_left_ratio{region="eu",kind="nats",address="a:1"}': '0.2x1600',
  },
  MeridianListenerRootsDiffer: { 'meridian_listener_roots_same{region="eu",kind="etcd",address="a:2"}': '0x1600' },
  MeridianEventLoopSlow: {
    'meridian_event_loop_delay_seconds_bucket{region="eu",id="n1",le="0.01"}': '0+300x1600',
  },
}

const promtool = spawnSync('promtool', ['--version'], { stdio: 'ignore' }).status === 0
const whyNot = promtool ? '' : ' (skipped: there is no promtool; Debian has it in the package prometheus)'

describe.skipIf(!promtool)(`the alerts, judged by promtool${whyNot}`, () => {
  it('each alert fires for its own cause alone, and none fires while all is well', async () => {
    const run = (...args: string[]) => {
      const { status, stdout, stderr } = spawnSync('promtool', args, { encoding: 'utf8' })
      return { status, told: status === 0 ? '' : stdout + stderr }
    }
    expect(run('check', 'rules', FILE)).toEqual({ status: 0, told: '' })
    expect(Object.keys(ILL).toSorted()).toEqual(rules.map(({ alert }) => alert).toSorted())
    const world = (name: string, ill: Readonly<Record<string, string>>, alerts: readonly string[]) => ({
      name,
      interval: '1m',
      input_series: Object.entries({ ...WELL, ...ill }).map(([series, values]) => ({ series, values })),
      promql_expr_test: [
        {
          expr: 'count by (alertname) (ALERTS{alertstate="firing"})',
          eval_time: alerts.includes('MeridianVersionsDiffer') ? '25h' : '45m',
          exp_samples: alerts.map((alertname) => ({ labels: `{alertname="${alertname}"}`, value: 1 })),
        },
      ],
    })
    const dead = { ...ILL.MeridianRegionDown, 'up{job="meridian",instance="us"}': '1x9 0x1600' }
    const gone = {
      'up{job="meridian",instance="us"}': '1x29 stale',
      'meridian_region_ready{job="meridian",instance="us",region="us"}': '1x29 stale',
    }
    const tests = [
      world('a region that service discovery dropped', gone, ['MeridianRegionDown']),
      world('well', {}, []),
      world('a dead region', dead, ['MeridianProcessDown', 'MeridianRegionDown']),
      ...Object.entries(ILL).map(([alert, ill]) => world(alert, ill, [alert])),
    ]
    await using folder = await tempDir('alerts-')
    const file = join(folder.path, 'alerts.test.yaml')
    writeFileSync(
      file,
      stringify({ rule_files: [FILE], evaluation_interval: '1m', tests }, { aliasDuplicateObjects: false }),
    )
    expect(run('test', 'rules', file)).toEqual({ status: 0, told: '' })
  }, 120_000)
})
