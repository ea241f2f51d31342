import { untilView } from '@meridian/global'
import type { JobKind, JobRun, JobStep } from '@meridian/global'
import {
  counted,
  EMPTY_KEY,
  formatTenant,
  homeRangeEnd,
  isHomeOnly,
  isMeridianError,
  jobInputKey,
  keyspaceName,
  SAFE_DEFAULTS_VERSION,
} from '@meridian/topology'
import type { Key, KeyspaceName } from '@meridian/topology'
import { globalTablesOf, hasGlobalRows } from '../home/database-tables.ts'
import { withProgress } from '../jobs/job-progress.ts'
import type { Progress } from '../jobs/job-progress.ts'
import type { ServerParts } from '../server-parts.ts'
import { readGoals } from './goals.ts'
import type { Goal } from './goals.ts'
import { tenantKeyspace } from './keyspace.ts'
import { findLeftover } from './leftovers.ts'
import { Mover } from './mover.ts'
import { hasForeignRule } from './next-step.ts'
import { placementOf, samePlacement } from './placement.ts'

export const PLACE_TENANTS = 'place-tenants'

/** Limits of the pause between two searches for rows in forbidden regions, ms. */
const SEARCH_MS = { least: 500, most: 5000 }
/** Rows that are being deleted can look like stray ones for a moment. */
const SIGHTINGS_MIN = 3

interface Placing {
  readonly server: ServerParts
  readonly job: JobRun
  readonly keyspace: KeyspaceName
  readonly goals: readonly Goal[]
  readonly isAborting: () => boolean
  readonly tell: (progress: Progress) => void
}

/** Its phases are `move`, then `purge` if it sets rules, and `aborting`. */
export const placeKind = (server: ServerParts): JobKind => ({
  name: PLACE_TENANTS,
  abortStep: ({ phase }, reason) => (phase === 'aborting' ? undefined : { phase: 'aborting', note: reason }),
  async run(job) {
    const { operation, order } = job.record
    const goals = await readGoals(server.globalStore, operation, job.signal)
    if (goals === undefined)
      return job.commit({ phase: 'failed', note: 'its list of tenants is gone: run the command again' })
    const keyspace = keyspaceName(order['keyspace'] ?? '')
    const isAborting = (): boolean => server.globalView.jobs.get(operation)?.phase === 'aborting'
    // Progress must not overwrite an abort.
    const commit: JobRun['commit'] = async (step) => (isAborting() ? undefined : job.commit(step))
    const end = await withProgress({ ...job, commit }, server.clock, (tell) =>
      place({ server, job, keyspace, goals, isAborting, tell }),
    )
    await job.commit({ ...end, operations: [{ kind: 'delete', key: jobInputKey(operation) }] })
  },
})

async function place(placing: Placing): Promise<JobStep> {
  const { server, job, keyspace, goals, isAborting, tell } = placing
  const { record, signal } = job
  const mover = new Mover(server, record, keyspace, signal)
  const moving = (note: string): void => tell({ phase: 'move', note })
  if (record.phase === 'move') {
    mover.alsoCut = await homeCut(placing)
    await mover.reach(goals, moving, isAborting)
  }
  if (isAborting()) await abortTransfers(placing, mover)
  await untilView(server.globalView, () => mover.transfers().length === 0, signal)
  signal.throwIfAborted()
  const unfinished = isAborting() ? goals : goals.filter(({ tenant }) => mover.failed.has(tenant))
  await mover.reach(settling(placing, unfinished), moving)

  const [failure] = mover.failed
  const kept = failure === undefined && record.order['purge'] === 'true' ? await purge(placing) : undefined
  const all = counted(goals.length, 'tenant')
  if (isAborting()) {
    const placed = goals.filter(({ key, to }) => {
      const range = server.globalView.ranges.find(keyspace, key)
      return range !== undefined && samePlacement(range, to)
    })
    const reason = server.globalView.jobs.get(record.operation)?.note
    return { phase: 'aborted', note: `${placed.length} of ${all} placed${reason ? `; ${reason}` : ''}` }
  }
  if (failure !== undefined)
    return {
      phase: 'failed',
      note: `${mover.failed.size} of ${all} not placed; ${formatTenant(failure[0])}: ${failure[1]}`,
    }
  return kept === undefined
    ? { phase: 'done', note: `${all} placed` }
    : { phase: 'failed', note: `${all} placed, but ${kept}` }
}

/**
 * The cut that gives the global rows a range of their own before a tenant leaves the home, so that its new region can take them
 * over. If that fails now, `RangeBounds` makes up for it.
 */
async function homeCut({ server, job: { signal }, keyspace, goals }: Placing): Promise<Key | undefined> {
  const { ranges, clusterVersion } = server.globalView
  const first = ranges.get(keyspace, EMPTY_KEY)
  if (first === undefined || isHomeOnly(first) || clusterVersion < SAFE_DEFAULTS_VERSION) return undefined
  if (goals.every(({ to }) => to.owner === first.owner)) return undefined
  const tables = await globalTablesOf(server, first, signal)
  return tables && hasGlobalRows(tables) ? homeRangeEnd(tenantKeyspace(server, keyspace).type) : undefined
}

async function abortTransfers({ server, job: { record, signal } }: Placing, mover: Mover): Promise<void> {
  const aborts = mover.transfers().map(({ operation }) =>
    server.transfers.abort(operation, `${record.operation} was aborted`, signal).catch((error: unknown) => {
      if (!isMeridianError(error, 'TRANSFER_ENDED')) throw error
    }),
  )
  await Promise.all(aborts)
}

/** A tenant with its old owner gets its old standbys and rule back. After an abort, one with its new owner is finished. */
function settling({ server, keyspace, isAborting }: Placing, goals: readonly Goal[]): Goal[] {
  return goals.flatMap((goal) => {
    const range = server.globalView.ranges.find(keyspace, goal.key)
    if (range === undefined || hasForeignRule(range, goal)) return []
    if (samePlacement(range, goal.to) || samePlacement(range, goal.from)) return []
    if (range.owner === goal.from.owner) return { ...goal, from: placementOf(range), to: goal.from, isRollback: true }
    return range.owner === goal.to.owner && isAborting() ? goal : []
  })
}

/** Waits until no forbidden region has rows. @returns what stays there */
async function purge({
  server,
  job: { signal },
  keyspace,
  goals,
  isAborting,
  tell,
}: Placing): Promise<string | undefined> {
  for (let [searches, sightings] = [1, 0]; !isAborting(); searches += 1) {
    const leftover = await findLeftover(server, keyspace, goals, signal)
    if (leftover === undefined) break
    sightings = leftover.needsPerson ? sightings + 1 : 0
    if (sightings >= SIGHTINGS_MIN) return leftover.text
    tell({ phase: 'purge', note: leftover.text })
    await server.clock.sleep(Math.min(SEARCH_MS.most, searches * SEARCH_MS.least), signal)
  }
  return undefined
}
