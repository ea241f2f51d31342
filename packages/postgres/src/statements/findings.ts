import { conditionsByBranch } from './branches.ts'
import type { Disjunction } from './branches.ts'
import { pinsOf } from './pins.ts'
import type { Condition, Pin } from './pins.ts'
import type { Use } from './scope.ts'

// Concludes which tenants a statement can reach, from what `Walk` has found in its parse tree. The proxy routes by
// that.
//
// A use is one mention of a table. A pin is the values that confine a use to certain tenants, as `$1` does in `where
// tenant_id = $1`. A statement is confined if every use has a pin. The fence is the triggers that let a write commit
// only in the database that owns the row's tenant.

/**
 * Which rows of tenants a statement can reach.
 *
 * - `none`: it uses no tenant table.
 * - `pinned`: its answer and effect would be the same without the rows of all tenants but those that its values name.
 * - `keyed`: the same, but some values are keys of rows, whose tenants must be looked up.
 * - `insert`: it only adds rows, which the fence checks. It has no pins if their tenants are new.
 * - `open`: anything else, and whatever is in doubt.
 */
export type Reach = 'none' | 'pinned' | 'keyed' | 'insert' | 'open'

/** The tenants to which a statement is confined. */
export interface Confinement {
  readonly reach: Reach
  readonly pins: readonly Pin[]
  /** Why the statement is open, as a phrase that continues "This statement". */
  readonly why: string | undefined
  /** If only the reads of the statement are open, these pins confine the rows that it writes or locks. */
  readonly targetPins?: readonly Pin[] | undefined
  /** Queries that must each give a row in the session, or this confinement does not hold. */
  readonly conditions?: readonly string[]
}

/** The pin of NEW and OLD in a trigger. It needs no value, because the fence lets the write commit only at the row's owner. */
const FENCED: Pin = { slots: [], type: 'text', isInserted: false }

/** The uses of tenant tables in a statement and in the code that it runs, and the conditions that confine them. */
export class Findings {
  /** Each use, with what the statement does to reach it if it stands in stored code. */
  readonly uses = new Map<Use, string | undefined>()
  /** The uses that need the owner of their rows, such as the target of an UPDATE. */
  readonly targets = new Set<Use>()
  /** The uses from which the statement's own text takes rows by SKIP LOCKED. */
  readonly polledUses: Use[] = []
  readonly conditions: Condition[] = []
  readonly disjunctions: Disjunction[] = []
  /** The uses for whose rows an outer join that has been walked can put NULLs. */
  readonly optionalUses = new Set<Use>()
  /** The uses in functions and triggers, which may see later rows than their statement does. */
  readonly usesInRoutines = new Set<Use>()
  /** The uses that a setting confines, in a condition or by a policy. */
  readonly settingPins = new Map<Use, Pin>()
  /** The rows NEW and OLD of triggers. */
  readonly triggerRows: Use[] = []
  readonly lockedByTriggers: Use[] = []
  readonly writtenByTriggers: Use[] = []
  /** The system columns whose table is not known. */
  readonly strayColumns = new Set<string>()
  /** The relations that the catalog lacks, and that may be temporary tables of the session. */
  readonly unknownTables = new Set<string>()
  /** One of `unknownTables` whose rows the statement locks. It may be a temporary view of a tenant table. */
  lockedUnknownTable: string | undefined
  writesUnknownTable = false
  /** The number of views, functions and triggers that were analyzed as part of the statement. */
  inlined = 0
  setsTenant = false
  hasExpressions = false
  #byBranch: Condition[] | undefined

  /** The conditions that follow from taking the branches of ORs one by one. Read it only after the walk. */
  get byBranch(): readonly Condition[] {
    return (this.#byBranch ??= conditionsByBranch(this.disjunctions, this.conditions))
  }

  /**
   * Removes the uses that the fence checks by itself. Call it once, after the walk.
   *
   * @returns whether a trigger locks rows that may belong to another tenant than the written row
   */
  removeFenced(): boolean {
    if (this.triggerRows.length === 0) return false
    // The parent of the written row may be global. A trigger can read that anywhere, and the fence checks a write, but no lock.
    const isFenced = (use: Use, { slots, orGlobal }: Pin): boolean =>
      slots === FENCED.slots && !(orGlobal === true && this.lockedByTriggers.includes(use))
    for (const [use, pins] of pinsOf(this.conditions, new Map(this.triggerRows.map((row) => [row, FENCED])), true))
      if (pins.every((pin) => isFenced(use, pin))) this.uses.delete(use)
    for (const use of this.writtenByTriggers) if (use.insert === 'plain') this.uses.delete(use)
    // A trigger that locks a row in order to update it meets the fence at the update.
    const updated = new Set(this.writtenByTriggers.flatMap(({ table, insert }) => (insert ? [] : table)))
    const locked = this.lockedByTriggers.filter((use) => this.uses.has(use) && !updated.has(use.table))
    for (const use of locked) this.targets.add(use)
    return locked.length > 0
  }

  /** Every owner can read global rows, but a use that needs the owner of its rows must not reach them unawares. */
  #pinsOf(conditions: readonly Condition[], given: ReadonlyMap<Use, Pin>): Map<Use, readonly Pin[]> {
    const byUse = pinsOf(conditions, given, this.strayColumns.size === 0)
    for (const use of this.targets) if (byUse.get(use)?.some(({ orGlobal }) => orGlobal)) byUse.delete(use)
    return byUse
  }

  /**
   * @param doubt why the statement may reach rows beside its uses
   * @param given pins that hold without an equality
   */
  confinement(doubt: string | undefined, given: ReadonlyMap<Use, Pin> = new Map()): Confinement {
    let byUse = this.#pinsOf(this.conditions, given)
    // The pins that have been found go first, because a tenant or key of its own says more about a use than an OR does.
    if (doubt === undefined && this.uses.keys().some((use) => !byUse.has(use)) && this.byBranch.length > 0)
      byUse = new Map([...this.#pinsOf([...this.conditions, ...this.byBranch], given), ...byUse])
    const pinsFor = (some: readonly Use[]): Pin[] | undefined => {
      const pins = some.map((use) => byUse.get(use))
      return pins.length > 0 && pins.every((pin) => pin !== undefined) ? [...new Set(pins.flat())] : undefined
    }
    const uses = [...this.uses.keys()]
    // Find a use without a pin. A statement that only inserts new tenants (sign-ups) needs no pins.
    const loose = uses.every(({ isSignUp }) => isSignUp) ? undefined : uses.find((use) => !byUse.has(use))
    const why = doubt ?? (loose && [this.uses.get(loose), whyLoose(loose)].filter(Boolean).join(', which '))
    if (why !== undefined) return { reach: 'open', pins: [], why, targetPins: pinsFor([...this.targets]) }
    const pins = pinsFor(uses) ?? []
    const confined = uses.every(({ insert }) => insert === 'plain') ? 'insert' : reachOf(pins)
    return { reach: uses.length === 0 ? 'none' : confined, pins, why, targetPins: undefined }
  }
}

/** Returns the reach of a statement that these pins confine. */
export const reachOf = (pins: readonly Pin[]): Reach => (pins.some(({ key }) => key) ? 'keyed' : 'pinned')

function whyLoose({ table: { label, tenant, columns }, insert }: Use): string {
  // A `blind` INSERT has an ON CONFLICT whose unique index may span tenants.
  if (insert === 'blind') return `may conflict with a row of any tenant in ${label}`
  const column = columns.has(tenant ?? '') ? tenant : 'its parent'
  if (insert !== undefined) return `adds rows to ${label} without a plain value for ${column}`
  return `does not confine ${label} to a tenant, by ${column} or by a key`
}
