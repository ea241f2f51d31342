import { eventsOf } from '../events/event.ts'
import type { EventOf, HistoryEvent } from '../events/event.ts'
import type { Checker } from './checker.ts'
import { Findings } from './verdict.ts'
import type { Verdict } from './verdict.ts'

type Disk = EventOf<'schema.disk'>
type State = EventOf<'schema.state'>

/** What holds at one event of a history. */
interface Moment {
  readonly disks: ReadonlyMap<string, Disk>
  readonly state: State | undefined
}

/** Each event, with the disks and the record as they were before it. */
function* moments(history: readonly HistoryEvent[]): Generator<readonly [HistoryEvent, Moment]> {
  const now = { disks: new Map<string, Disk>(), state: undefined as State | undefined }
  for (const event of history) {
    yield [event, now]
    if (event.kind === 'schema.disk') now.disks.set(event.node, event)
    if (event.kind === 'schema.state') now.state = event
  }
}

const has = (disk: Disk | undefined, version: number, digest: string): boolean =>
  version === 0 || (disk !== undefined && (disk.version > version || disk.digest === digest))

const heldText = (disk: Disk | undefined): string =>
  disk === undefined || disk.version === 0 ? 'no version' : `version ${disk.version} (${disk.digest.slice(0, 8)})`

const lifeOf = ({ node, nodeEpoch }: EventOf<'node.serve'>): string => `${node} ${nodeEpoch}`

/**
 * I35: no node serves with a version that is more than one step above the active one, and no request runs at a version before its
 * gate. Nothing is removed while a node serves that was there at the gate and has not seen it.
 */
function checkSchemaWindow(history: readonly HistoryEvent[]): Verdict {
  const findings = new Findings()
  /** By life: the active version when it first served. */
  const firstServed = new Map<string, number>()
  let remover: Disk | undefined
  let named = 0
  for (const [event, { disks, state }] of moments(history)) {
    const active = state?.active ?? 0
    if (event.kind === 'schema.disk' && event.removed > (remover?.removed ?? 0)) {
      remover = event
      if (event.removed > active)
        findings.violation(`${event.node} contracted version ${event.removed} before its gate`)
    } else if (event.kind === 'schema.serve') {
      named += 1
      if (event.needed > active)
        findings.violation(`${event.node} ran a request at version ${event.needed}, while ${active} was active`)
    } else if (event.kind === 'node.serve') {
      const disk = disks.get(event.node)
      const since = firstServed.get(lifeOf(event)) ?? active
      firstServed.set(lifeOf(event), since)
      if ((disk?.version ?? 0) > active + 1)
        findings.violation(`${event.node} served with ${heldText(disk)}, while ${active} was active`)
      if (remover !== undefined && since < remover.removed && (disk?.active ?? 0) < remover.removed)
        findings.violation(
          `${remover.node} contracted version ${remover.removed}, and ${event.node} then served without having seen its gate`,
        )
    }
  }
  if (named === 0) findings.gap('no request that named a version was answered')
  return findings.verdict(`${named} requests ran at versions that had passed their gates`, { named })
}

/** I36: at each gate, every key lies in a vacant range, or in a shard whose leader and most replicas have the version on their disks. */
function checkSchemaCoverage(history: readonly HistoryEvent[]): Verdict {
  const findings = new Findings()
  let gates = 0
  for (const [event, { disks }] of moments(history)) {
    if (event.kind !== 'schema.gate') continue
    gates += 1
    const { version, digest, pieces } = event
    const holds = (node: string): boolean => has(disks.get(node), version, digest)
    const found = (what: string): void => findings.violation(`version ${version} became active, but ${what}`)
    for (const [at, { start, leader, replicas }] of pieces.entries()) {
      if (start !== (pieces[at - 1]?.end ?? '')) found(`no shard has the keys before ${start}`)
      if (leader !== '' && !holds(leader)) found(`the leader ${leader} has ${heldText(disks.get(leader))}`)
      else if (replicas !== undefined && 2 * replicas.filter(holds).length <= replicas.length)
        found(`most of ${replicas.join(', ')} lack it`)
    }
    if (pieces.at(-1)?.end !== '') found('no shard has the last keys')
  }
  if (gates === 0) findings.gap('no version became active')
  return findings.verdict(`each of ${gates} gates had all keys covered`, { gates })
}

/**
 * I37: after the end of a rollout, a node that served before its beginning serves only with the active version, unless its region was
 * passed over. In the end every node has that version.
 */
function checkSchemaOutcome(history: readonly HistoryEvent[]): Verdict {
  const findings = new Findings()
  const lives = new Set<string>()
  let present = new Set<string>()
  const passedOver = new Set<string>()
  const ended = new Set<string>()
  for (const [event, { disks, state }] of moments(history)) {
    if (event.kind === 'schema.state') {
      if (event.op !== state?.op) {
        present = new Set(lives)
        passedOver.clear()
      }
      for (const region of event.without) passedOver.add(region)
      if (!event.running) ended.add(event.op)
    }
    if (event.kind === 'node.serve') lives.add(lifeOf(event))
    if (state === undefined || state.running) continue
    const judge = (node: string, when: string): void => {
      if ((disks.get(node)?.digest ?? '') === state.digest) return
      findings.violation(
        `${state.op} ended at version ${state.active}, but ${node} ${when} ${heldText(disks.get(node))}`,
      )
    }
    if (event.kind === 'schema.final') for (const node of event.nodes) judge(node, 'is left with')
    if (event.kind === 'node.serve' && present.has(lifeOf(event)) && !passedOver.has(event.region))
      judge(event.node, 'then served with')
  }
  if (ended.size === 0) findings.gap('no rollout ended')
  return findings.verdict(`${ended.size} rollouts left all nodes at one version`, { ended: ended.size })
}

/** I38: no node serves without the active version on its disk, and no region gets a range while none of its disks has it. */
function checkMinimumSchema(history: readonly HistoryEvent[]): Verdict {
  const findings = new Findings()
  const states = eventsOf(history, 'schema.state')
  const owners = new Map<number, string>()
  const counts = { served: 0, heirs: 0 }
  for (const [event, { disks, state }] of moments(history)) {
    if (event.kind === 'node.serve' && state !== undefined && state.active > 0) {
      counts.served += 1
      const disk = disks.get(event.node)
      if (!has(disk, state.active, state.digest))
        findings.violation(`${event.node} served with ${heldText(disk)}, while ${state.active} was active`)
    }
    if (event.kind !== 'g.commit') continue
    const before = owners.get(event.range) ?? event.owner
    owners.set(event.range, event.owner)
    if (before === event.owner || event.status === 'vacant') continue
    const min = states.findLast(({ rev, keyspace }) => keyspace === event.keyspace && BigInt(rev) < BigInt(event.rev))
    if (min === undefined || min.active === 0) continue
    counts.heirs += 1
    if (!disks.values().some((disk) => disk.region === event.owner && has(disk, min.active, min.digest)))
      findings.violation(
        `revision ${event.rev} gives range ${event.range} to ${event.owner}, which lacks version ${min.active}`,
      )
  }
  if (counts.served === 0) findings.gap('nothing was served while a version was active')
  return findings.verdict(`${counts.served} answers and ${counts.heirs} new owners had the active version`, counts)
}

/** Checkers for the rollouts of a schema. They assume that nodes serve only that keyspace. */
export const SCHEMA_CHECKERS: readonly Checker[] = [
  {
    invariant: 'I35',
    name: 'schema-window',
    says: 'versions in use differ by one step, and none is used before its gate or removed before all have seen the next',
    needs: [['schema.state'], ['node.serve']],
    check: checkSchemaWindow,
  },
  {
    invariant: 'I36',
    name: 'schema-coverage',
    says: 'a version becomes active only when the shards that have it cover all keys',
    needs: [['schema.gate']],
    check: checkSchemaCoverage,
  },
  {
    invariant: 'I37',
    name: 'schema-outcome',
    says: 'a rollout that has ended leaves all nodes at the active version',
    needs: [['schema.state']],
    check: checkSchemaOutcome,
  },
  {
    invariant: 'I38',
    name: 'minimum-schema',
    says: 'no node serves, and no region gets a range, below the active version',
    needs: [['schema.state'], ['node.serve']],
    check: checkMinimumSchema,
  },
]
