import type { Supervisor } from '@meridian/deploy'

import type { WorldProcessSpec } from './world-processes.ts'

export interface SideBySide {
  /** Only etcd starts before this: an election takes as long, and cuts do it no harm. If it rejects, the start fails. */
  readonly linksChecked: Promise<void>
  /** A majority of the regions is enough; otherwise the first failure aborts all other starts. */
  readonly tolerant: boolean
  readonly signal: AbortSignal
}

/**
 * Starts etcd, NATS and the servers of all regions side by side: a server waits by itself for what it needs. Nodes start
 * when a server listens. All starts have ended when this resolves or rejects.
 *
 * @returns why a process of a region did not start
 */
export async function startSideBySide(
  supervisor: Pick<Supervisor, 'start'>,
  processes: readonly WorldProcessSpec[],
  { linksChecked, tolerant, signal }: SideBySide,
): Promise<ReadonlyMap<string, unknown>> {
  const ended = new AbortController()
  const either = AbortSignal.any([signal, ended.signal])
  linksChecked.catch(() => ended.abort())
  const failed = new Map<string, unknown>()
  const groups = Map.groupBy(processes, ({ region, kind, spec }) =>
    kind === 'etcd' || kind === 'nats' ? (spec.stage ?? spec.name) : region,
  )
  const starts = [...groups.values()].map(async (group) => {
    try {
      await supervisor.start(
        group.map(({ spec }) => spec),
        either,
        group.every(({ kind }) => kind === 'etcd') ? undefined : linksChecked,
      )
    } catch (error) {
      for (const { region } of group) if (!failed.has(region)) failed.set(region, error)
      if (!tolerant) ended.abort()
    }
  })
  await Promise.all(starts)
  await linksChecked
  const [first] = failed.values()
  const regions = new Set(processes.map(({ region }) => region))
  if (failed.size > 0 && (!tolerant || signal.aborted || 2 * failed.size >= regions.size)) throw first
  return failed
}
