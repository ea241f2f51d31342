export const SEVERITIES = ['critical', 'warning', 'notice'] as const
export type Severity = (typeof SEVERITIES)[number]

const runbook = (alert: string): string => `operating/runbooks.md#meridian${alert}`

/** What can be wrong: how bad it is, and where the manual says what to do. The API promises these names. */
export const IMPAIRMENTS = {
  'global-tier-silent': ['critical', runbook('regionnotwriting')],
  'regional-tier-silent': ['critical', runbook('regionnotwriting')],
  'writes-refused': ['critical', runbook('regionnotwriting')],
  'region-stopped': ['critical', runbook('regionnotwriting')],
  'lease-overdue': ['critical', runbook('regionleaseshort')],
  'region-taken': ['critical', runbook('regiontaken')],
  'failover-needed': ['critical', runbook('failoverneeded')],
  'store-lost': ['critical', 'operating/regions.md#replace-a-machine'],
  'store-full': ['critical', runbook('storefilling')],
  'ranges-lost': ['critical', 'operating/failover.md#fail-over-by-hand'],
  'shards-stopped': ['critical', runbook('replicasmissing')],
  'shards-leaderless': ['critical', runbook('shardsleaderless')],
  'database-down': ['critical', runbook('postgresdown')],
  'agent-down': ['critical', runbook('nodedown')],
  'owner-blocked': ['critical', runbook('postgresblocked')],
  'forced-open': ['critical', runbook('forcedopen')],
  restoring: ['critical', 'operating/backup.md#everything'],
  'lease-late': ['warning', runbook('regionleaseshort')],
  'no-lease': ['warning', runbook('regionnotwriting')],
  'no-controller': ['warning', runbook('storeelections')],
  'no-nodes': ['warning', runbook('processdown')],
  'nodes-down': ['warning', runbook('nodedown')],
  'nodes-silent-together': ['warning', runbook('nodessilenttogether')],
  'node-slow': ['warning', 'building/reference-node.md#load'],
  'node-indispensable': ['warning', runbook('replicasmissing')],
  'replicas-missing': ['warning', runbook('replicasmissing')],
  'ranges-waiting': ['warning', runbook('shardsleaderless')],
  'database-promoted': ['warning', runbook('postgrespromoted')],
  'standby-behind': ['warning', 'operating/failover.md#limit-the-loss'],
  'not-in-step': ['warning', 'postgres/agent.md#synchronous-mode'],
  'standby-stopped': ['warning', runbook('postgresblocked')],
  'copy-unknown': ['warning', runbook('nodedown')],
  'nats-silent': ['warning', runbook('feedbehind')],
  'store-filling': ['warning', runbook('storefilling')],
  'stamps-refused': ['warning', runbook('clocksapart')],
  'map-old': ['warning', runbook('feedbehind')],
  'records-unreadable': ['warning', runbook('recordsunreadable')],
  'duty-failing': ['warning', runbook('dutyfailing')],
  'takeovers-paused': ['warning', runbook('takeoverspaused')],
  'rollout-halted': ['warning', runbook('rollouthalted')],
  'connections-full': ['warning', 'postgres/providers.md#reserved-connections'],
  'statements-refused': ['warning', runbook('postgresstatementsrefused')],
  'table-unlisted': ['warning', 'postgres/tables.md#kinds'],
  'table-changed': ['warning', 'postgres/tables.md#what-the-agent-watches'],
  'home-copy-missing': ['warning', 'postgres/global-tables.md#the-home'],
  'peer-unknown': ['warning', 'operating/regions.md#add-a-region'],
  'planned-stop': ['notice', 'operating/failover.md#planned-stops'],
  'versions-differ': ['notice', runbook('versionsdiffer')],
  'ranges-frozen': ['notice', 'operating/failover.md#planned-switchover'],
  drained: ['notice', 'operating/failover.md#failback'],
  'balancing-paused': ['notice', 'building/reference-node.md#added-nodes'],
} as const satisfies Record<string, readonly [Severity, string]>

export type ImpairmentKind = keyof typeof IMPAIRMENTS

export interface Impairment {
  readonly kind: ImpairmentKind
  readonly text: string
}

export const impairment = (kind: ImpairmentKind, text: string): Impairment => ({ kind, text })
