import {
  compareEnds,
  counted,
  formatPlace,
  formatTenant,
  keyOfTenant,
  lastAtOrBelow,
  residencyRule,
  soleTenantOf,
  spanOfTenant,
  TENANT_ORDERS_MAX,
} from '@meridian/topology'
import type { Key, KeyRange, KeyspaceName, KeyType, RangeDescriptor, RangeMap, RegionId } from '@meridian/topology'
import { refuse } from './problems.ts'

const NAMED_MAX = 3

/** A tenant as the file has it. */
export interface TenantEntry {
  readonly tenant: string
  readonly owner: RegionId
  readonly standbys?: readonly RegionId[] | undefined
  readonly residency?: readonly RegionId[] | 'none' | undefined
}

export interface PlaceTenants {
  readonly kind: 'place-tenants'
  readonly keyspace: KeyspaceName
  readonly tenants: readonly TenantEntry[]
  /** What becomes of the ranges that hold no others. */
  readonly ranges: readonly RangeDescriptor[]
}

/** Whether a tenant that differs is left alone. */
type IsHeld = (range: RangeDescriptor, owner: RegionId, name: string) => boolean

interface Wanted extends TenantEntry, KeyRange {
  readonly key: Key
  /** The file gives the tenant itself a residency. */
  readonly statesRule: boolean
}

/** The tenants of one keyspace that a job places, and not the entries of their ranges. */
export class WantedTenants {
  readonly #keyspace: KeyspaceName
  readonly #type: KeyType | undefined
  readonly #byStart = new Map<Key, Wanted>()

  constructor(keyspace: KeyspaceName, type: KeyType | undefined) {
    this.#keyspace = keyspace
    this.#type = type
  }

  /** @param entries of the ranges: a tenant without a residency gets that of its entry @returns its key */
  add(entry: TenantEntry, entries: readonly (Pick<TenantEntry, 'residency'> & { start: Key })[]): Key {
    const type = this.#type ?? refuse('tenants need PostgreSQL')
    const [key, span] = [keyOfTenant(type, entry.tenant), spanOfTenant(type, entry.tenant)]
    if (this.#byStart.has(span.start)) refuse(`${formatTenant(entry.tenant)} is named twice`)
    const { owner, standbys = [], residency = entries[lastAtOrBelow(entries, key)]?.residency } = entry
    checkWithin([owner, ...standbys], residency)
    this.#byStart.set(span.start, { ...entry, residency, statesRule: entry.residency !== undefined, key, ...span })
    return key
  }

  /** A job has made this range, and the file does not name its tenant. So it goes where its entry says, and merges. */
  takeBack(range: RangeDescriptor, { owner, standbys, residency }: Omit<TenantEntry, 'tenant'>): void {
    const tenant = this.#type && range.cutFor && soleTenantOf(this.#type, range)
    if (tenant !== undefined && !this.#byStart.has(range.start))
      this.add({ tenant, owner, standbys }, [{ start: range.start, residency }])
  }

  /** Refuses to loosen a rule that only some tenants of an entry have. @param ranges all of that entry */
  checkKeepsRules(ranges: readonly RangeDescriptor[], given: TenantEntry['residency']): void {
    const type = this.#type
    if (type === undefined || given === undefined) return
    const unstated = ranges.filter((range) => !this.covers(range, ({ statesRule }) => statesRule))
    // Rules change in key order, so the last range has the old one also after an interruption.
    const common = unstated.findLast((range) => soleTenantOf(type, range) === undefined)?.residency
    for (const range of unstated) {
      const { residency } = range
      const isEntry = range === ranges[0] && ranges[1]?.cutFor === undefined && soleTenantOf(type, range) === undefined
      if (ranges.length === 1 || isEntry || residency === undefined || residency.join() === common?.join()) continue
      if (given === 'none' || given.some((region) => !residency.includes(region)))
        refuse(
          `this would loosen the residency ${residency.join(', ')} of ${formatPlace(range)}: state its residency in tenants, or in an entry of its own`,
        )
    }
  }

  /** Those that are to have a rule. */
  restricted(): (KeyRange & { regions: readonly RegionId[] })[] {
    return [...this.#byStart.values()].flatMap(({ start, end, residency = 'none' }) =>
      residency === 'none' ? [] : { start, end, regions: residency },
    )
  }

  /** Whether the range holds no other tenants. */
  covers({ start, end }: KeyRange, counts: (tenant: Wanted) => boolean = () => true): boolean {
    for (let next = this.#byStart.get(start); next && counts(next); next = this.#byStart.get(next.end))
      if (compareEnds(next.end, end) >= 0) return true
    return false
  }

  steps(map: RangeMap, isHeld: IsHeld): { change: PlaceTenants; text: string }[] {
    const keyspace = this.#keyspace
    const differing = [...this.#byStart.values()].flatMap((wanted) => {
      const range = map.find(keyspace, wanted.key)
      const after = range && this.#after(range, wanted, isHeld)
      return after === undefined ? [] : { wanted, after }
    })
    return [...Map.groupBy(differing, (_, at) => Math.floor(at / TENANT_ORDERS_MAX)).values()].map((batch) => {
      const tenants = batch.map(({ wanted }) => wanted)
      const ranges = batch.flatMap(({ wanted, after }) =>
        wanted.start === after.start && this.covers(after) ? after : [],
      )
      const more = tenants.length > NAMED_MAX ? `; and ${tenants.length - NAMED_MAX} more` : ''
      const text = `${keyspace}: place ${counted(tenants.length, 'tenant')}: ${tenants.slice(0, NAMED_MAX).map(entryText).join('; ')}${more}`
      return { text, change: { kind: 'place-tenants', keyspace, tenants, ranges } }
    })
  }

  /** Its range with the wanted placement. Undefined: nothing changes. */
  #after(range: RangeDescriptor, wanted: Wanted, isHeld: IsHeld): RangeDescriptor | undefined {
    const { residency: present, ...others } = range
    const {
      owner,
      standbys = range.standbys.map((each) => (each === owner ? range.owner : each)),
      residency: given = present ?? 'none',
    } = wanted
    const residency = given === 'none' ? undefined : residencyRule(given)
    if (owner === range.owner && standbys.join() === range.standbys.join() && residency?.join() === present?.join())
      return undefined
    const name = `${this.#keyspace}/${formatTenant(wanted.tenant)}`
    if (isHeld(range, owner, name)) return undefined
    if (range.status === 'vacant') refuse(`the range of ${name} is vacant: give its entry open: true`)
    checkWithin([owner, ...(wanted.standbys ?? [])], residency, ` of ${name}`)
    return { ...others, owner, standbys, ...(residency && { residency }) }
  }
}

export function checkWithin(regions: readonly RegionId[], rule: TenantEntry['residency'], of = ''): void {
  if (rule === undefined || rule === 'none') return
  const forbidden = regions.find((region) => !rule.includes(region))
  if (forbidden !== undefined) refuse(`${forbidden} is outside the residency ${rule.join(', ')}${of}`)
}

const entryText = ({ tenant, owner, standbys, residency }: TenantEntry): string =>
  [
    `${formatTenant(tenant)} in ${owner}`,
    standbys && `standbys ${standbys.join() || 'none'}`,
    residency && `residency ${String(residency)}`,
  ]
    .filter(Boolean)
    .join(', ')
