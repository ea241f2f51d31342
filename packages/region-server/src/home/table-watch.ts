import { cutText, EMPTY_KEY } from '@meridian/topology'
import type { KeyspaceName, RangeDescriptor, RegionId } from '@meridian/topology'
import { impairment } from '../region-health/impairments.ts'
import type { Impairment } from '../region-health/impairments.ts'
import type { ServerParts } from '../server-parts.ts'
import { databasesOf, hasGlobalRows, tablesIn } from './database-tables.ts'
import type { DatabaseTables } from './database-tables.ts'
import { copyRemedy, regionsWithoutHome } from './home-copies.ts'

const LOOK_EVERY_MS = 10_000
const NAMES_CHARS_MAX = 300

type Told = ReadonlyMap<RegionId, DatabaseTables>

/** Asks the databases for their tables in the background. Its findings are no impairments of a region, so nothing waits for them. */
export class TableWatch {
  readonly #server: ServerParts
  #told = new Map<KeyspaceName, Told>()
  #findings: readonly Impairment[] = []

  constructor(server: ServerParts) {
    this.#server = server
  }

  get findings(): readonly Impairment[] {
    return this.#findings
  }

  async run(signal: AbortSignal): Promise<void> {
    const { clock, globalView } = this.#server
    for (; ; await clock.sleep(LOOK_EVERY_MS, signal)) {
      const firsts = globalView.ranges
        .keyspaces()
        .flatMap((keyspace) => globalView.ranges.get(keyspace, EMPTY_KEY) ?? [])
      const pooled = firsts.filter(({ pool }) => pool !== undefined)
      const asked = pooled.map(async (first) => [first.keyspace, await this.#ask(first, signal)] as const)
      this.#told = new Map(await Promise.all(asked))
      this.#findings = [...this.#told].flatMap(([keyspace, told]) => findingsOf(globalView.ranges.list(keyspace), told))
    }
  }

  /** A silent database keeps its last answer. Other findings say that it is silent. */
  async #ask(first: RangeDescriptor, signal: AbortSignal): Promise<Told> {
    const answers = databasesOf(this.#server, first).map(async (region) => {
      const told = await tablesIn(this.#server, region, first, signal).catch(() =>
        this.#told.get(first.keyspace)?.get(region),
      )
      return told === undefined ? [] : [[region, told] as const]
    })
    return new Map((await Promise.all(answers)).flat())
  }
}

function findingsOf(ranges: readonly RangeDescriptor[], told: Told): Impairment[] {
  const [first] = ranges
  if (first === undefined) return []
  const { keyspace } = first
  const alike = Map.groupBy(told, ([, { unlisted }]) => cutText(unlisted.join(', '), NAMES_CHARS_MAX))
  alike.delete('')
  const findings = [...alike].map(([names, some]) =>
    impairment(
      'table-unlisted',
      `${keyspace} has tables of no kind in ${some.map(([region]) => region).join(', ')}: ${names}. Their rows are not copied, and stay behind ` +
        'in a move. List each under tables, global, local or shared in the tables file, and run meridian postgres install',
    ),
  )
  const lacking = told.values().some(({ tables }) => hasGlobalRows(tables)) ? regionsWithoutHome(ranges) : []
  if (lacking.length === 0) return findings
  const text = `tenants of ${keyspace} are in ${lacking.join(', ')} without its global rows. ${copyRemedy(first)}`
  return [...findings, impairment('home-copy-missing', text)]
}
