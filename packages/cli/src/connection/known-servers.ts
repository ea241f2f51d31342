import { dirname } from 'node:path'
import { readFileUpTo } from '@meridian/loop'
import { isAddress } from '@meridian/topology'
import type { RegionRecord } from '@meridian/topology'
import type { GlobalOptions } from '../program/global-options.ts'

type Options = Pick<GlobalOptions, 'servers' | 'knownServers'>

/** The servers of each region, as a map had them when this context was last used. Empty if they are not known. */
export async function knownServers({ servers, knownServers: path }: Options): Promise<Map<string, string[]>> {
  if (path === undefined) return new Map()
  try {
    const { named, regions } = JSON.parse(String(await readFileUpTo(path))) as {
      named: string[]
      regions: Record<string, string[]>
    }
    // A context of the same name with other servers may be another cluster.
    if (named.join() !== servers.join()) return new Map()
    return new Map(Object.entries(regions).map(([region, own]) => [region, own.filter((each) => isAddress(each))]))
  } catch {
    return new Map()
  }
}

/** A command does not fail for this: its home folder may be read-only. */
export async function rememberServers(options: Options, records: readonly RegionRecord[]): Promise<void> {
  const { servers: named, knownServers: path } = options
  if (path === undefined || records.length === 0) return
  const regions = records
    .map(({ region, servers }) => [region, servers] as const)
    .toSorted(([a], [b]) => a.localeCompare(b))
  if (JSON.stringify([...(await knownServers(options))]) === JSON.stringify(regions)) return
  const { makeFolder, PRIVATE_FILE, replaceFile } = await import('@meridian/deploy')
  const text = `${JSON.stringify({ named, regions: Object.fromEntries(regions) }, null, 2)}\n`
  await makeFolder(dirname(path))
    .then(() => replaceFile(path, text, PRIVATE_FILE))
    .catch(() => {})
}
