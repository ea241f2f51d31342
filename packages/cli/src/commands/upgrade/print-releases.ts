import type { GetUpgradeResponse, ProcessRelease } from '@meridian/protocol'
import { counted } from '@meridian/topology'
import { printable } from '../../print/printable.ts'
import { tableLines } from '../../print/table.ts'
import type { Layout } from '../../print/table.ts'

/** The processes of each release, the oldest release first. No lines if all run the same release. */
export function releaseLines(processes: readonly ProcessRelease[], layout: Layout): string[] {
  const groups = Map.groupBy(processes, ({ region, version, format }) => `${format} ${version} ${region}`)
  if (new Set(processes.map(({ version, format }) => `${format} ${version}`)).size < 2) return []
  const newest = Math.max(...processes.map(({ format }) => format))
  return tableLines(
    [{ title: 'version' }, { title: 'format', align: 'right' }, { title: 'region' }, { title: 'run by', wrap: true }],
    [...groups.values()]
      .toSorted(([a], [b]) => (a?.format ?? 0) - (b?.format ?? 0))
      .flatMap((same) => {
        const [first] = same
        if (first === undefined) return []
        const format = { text: String(first.format), tone: first.format < newest ? 'bad' : 'good' } as const
        const names = same.map(({ name }) => printable(name)).join(', ')
        return [[printable(first.version), format, printable(first.region), names]]
      }),
    layout,
  )
}

/** The cluster version, the highest possible one, and the processes that prevent a higher one. */
export function upgradeLines({ clusterVersion, possible, processes }: GetUpgradeResponse, layout: Layout): string[] {
  const newest = Math.max(...processes.map(({ format }) => format))
  const older = processes.filter(({ format }) => format < newest).length
  const next =
    possible > clusterVersion
      ? 'every process is ready: meridian upgrade finalize'
      : newest > clusterVersion
        ? `held back by ${counted(older, 'process', 'processes')} of an older version`
        : 'nothing to finalize'
  return [
    `cluster version   ${clusterVersion}`,
    `possible for all  ${possible}`,
    `next              ${next}`,
    ...releaseLines(processes, layout),
  ]
}
