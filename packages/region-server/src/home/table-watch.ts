import { cutText, EMPTY_KEY, isMeridianError } from '@meridian/topology'
import type { KeyspaceName, RangeDescriptor, RegionId } from '@meridian/topology'
import { impairment } from '../region-health/impairments.ts'
import type { Impairment } from '../region-health/impairments.ts'
import type { ServerParts } from '../server-parts.ts'
import { standbyOf } from '../tenants/list-tenants.ts'
import { databasesOf, hasGlobalRows, isAgentLockedOut, tablesIn } from './database-tables.ts'
import type { DatabaseTables } from './database-tables.ts'
import { auditOrders, forcedFindings } from './forced-open.ts'
import { copyRemedy, regionsWithoutHome } from './home-copies.ts'

const LOOK_EVERY_MS = 10_000
const NAMES_CHARS_MAX = 300
const BREACH_CHARS_MAX = 1_000
const LOCKED_OUT =
  'the agent cannot connect, because max_connections or a CONNECTION LIMIT of its database is used up. ' +
  'End sessions of the application, and reserve connections as `meridian postgres check` advises'

type Told = ReadonlyMap<RegionId, DatabaseTables>
/** Returns the state of a region's copy of the global rows, followed by its cause if one is known. */
type StateOf = (first: RangeDescriptor, region: RegionId) => string

/** The global rows share their range with tenants, so they may be current although the copy of that range is stopped. */
export function globalRowsState(server: ServerParts, first: RangeDescriptor, region: RegionId): string {
  if (server.copies.standbyFacts(first.rangeId, region).trouble?.followsHome) return 'following'
  const { state, reason } = standbyOf(server, first, region)
  return reason === '' ? state : `${state}: ${reason}`
}

const isGlobal = (told: Told | undefined): boolean =>
  told?.values().some(({ tables }) => hasGlobalRows(tables)) === true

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
    const { clock, wallMs, globalView, copies } = this.#server
    for (; ; await clock.sleep(LOOK_EVERY_MS, signal)) {
      const firsts = globalView.ranges
        .keyspaces()
        .flatMap((keyspace) => globalView.ranges.get(keyspace, EMPTY_KEY) ?? [])
      const pooled = firsts.filter(({ pool }) => pool !== undefined)
      const lockedOut: Impairment[] = []
      const asked = pooled.map(async (first) => [first.keyspace, await this.#ask(first, lockedOut, signal)] as const)
      this.#told = new Map(await Promise.all(asked))
      const withGlobalRows = pooled.filter(({ keyspace }) => isGlobal(this.#told.get(keyspace)))
      if (withGlobalRows.length > 0) await copies.refresh?.(withGlobalRows, signal)
      // A database that is down serves no old rows, and its region names that cause.
      const stateOf: StateOf = (first, region) =>
        this.#server.databaseWatch?.isDown(region) === true ? 'following' : globalRowsState(this.#server, first, region)
      const ofTables = [...this.#told].flatMap(([keyspace, told]) => [
        ...forcedFindings(
          keyspace,
          [...told.values()].flatMap(({ forced }) => forced),
          wallMs(),
        ),
        ...findingsOf(globalView.ranges.list(keyspace), told, stateOf),
      ])
      this.#findings = [...lockedOut, ...ofTables]
      await this.#audit(signal)
    }
  }

  /** Each region records the orders of its own databases. They keep them, so a store that does not answer gets them later. */
  async #audit(signal: AbortSignal): Promise<void> {
    const { region, nodesOf } = this.#server
    const orders = [...this.#told.values()].flatMap((told) => told.get(region)?.forced ?? [])
    for (const [node, some] of Map.groupBy(orders, ({ nodeId }) => nodeId)) {
      if (![...(nodesOf(region) ?? [])].some(({ nodeId }) => nodeId === node)) continue
      await auditOrders(this.#server, some, signal).catch((error: unknown) => {
        if (!isMeridianError(error)) throw error
      })
    }
  }

  /**
   * A silent database keeps its last answer. Other findings say that it is silent.
   *
   * @param lockedOut receives a finding for each database that has no connection slot for its agent
   */
  async #ask(first: RangeDescriptor, lockedOut: Impairment[], signal: AbortSignal): Promise<Told> {
    const answers = databasesOf(this.#server, first).map(async (region) => {
      const told = await tablesIn(this.#server, region, first, signal).catch(async () => {
        if (await isAgentLockedOut(this.#server, region, first, signal))
          lockedOut.push(impairment('connections-full', `${first.keyspace} in ${region}: ${LOCKED_OUT}`))
        return this.#told.get(first.keyspace)?.get(region)
      })
      return told === undefined ? [] : [[region, told] as const]
    })
    return new Map((await Promise.all(answers)).flat())
  }
}

export function findingsOf(ranges: readonly RangeDescriptor[], told: Told, stateOf: StateOf): Impairment[] {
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
  const breaches = [...told].flatMap(([region, each]) => each.breaches.map((text) => ({ region, text })))
  for (const [text, some] of Map.groupBy(breaches, (each) => cutText(each.text, BREACH_CHARS_MAX)))
    findings.push(impairment('table-changed', `${keyspace} in ${some.map(({ region }) => region).join(', ')}: ${text}`))
  if (!isGlobal(told)) return findings
  const lacking = regionsWithoutHome(ranges)
  const texts = first.standbys
    .filter((region) => stateOf(first, region) !== 'following' && ranges.some(({ owner }) => owner === region))
    .map(
      (region) =>
        `tenants of ${keyspace} in ${region} may be unable to read global rows: its copy is ${stateOf(first, region)}. See: meridian home show ${keyspace}`,
    )
  if (lacking.length > 0)
    texts.push(`tenants of ${keyspace} are in ${lacking.join(', ')} without its global rows. ${copyRemedy(first)}`)
  return [...findings, ...texts.map((text) => impairment('home-copy-missing', text))]
}
