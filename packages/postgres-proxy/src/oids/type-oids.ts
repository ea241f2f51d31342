import type { TypeList } from './type-lists.ts'

/** Substitute OIDs count down from here. A type gets one if its own OID means another type on the other side. */
const SPARE_OIDS = 2 ** 31 - 1

/** The OID under which a session knows each type, by the name of the type. */
type ReportedOids = ReadonlyMap<string, number>

const NOTHING_REPORTED: ReportedOids = new Map()
const NO_TYPES: TypeList = new Map()
const mappingCache = new WeakMap<ReportedOids, WeakMap<TypeList, TypeOids>>()

/**
 * Maps the OIDs of user-defined types between a client and the database to which its session has moved, by the types' names.
 * Drivers learn the OID of a type once, and keep it. So a session gets in each database the OIDs that it has seen in the one
 * before. Sessions with the same past share an instance.
 */
export class TypeOids {
  /** The mapping for the database of the login, which changes nothing. */
  static readonly NONE: TypeOids = new TypeOids(NOTHING_REPORTED, NO_TYPES)

  /** The user-defined types of the present database. */
  readonly types: TypeList
  readonly #reported: ReportedOids
  readonly #toClient = new Map<number, number>()
  readonly #toServer = new Map<number, number>()
  readonly #reportedBy = new WeakMap<TypeList, ReportedOids>()

  private constructor(reported: ReportedOids, types: TypeList) {
    this.types = types
    this.#reported = reported
    // First, each OID that the client knows is exchanged with a substitute, so that no unrelated type of this database,
    // present or future, is taken for it. Then types of the same name are paired, and pairs with equal OIDs are dropped.
    for (const oid of reported.values()) {
      this.#toClient.set(oid, SPARE_OIDS - oid)
      this.#toServer.set(SPARE_OIDS - oid, oid).set(oid, SPARE_OIDS - oid)
    }
    for (const [oid, { name }] of types) {
      const known = reported.get(name)
      if (known === undefined) continue
      this.#toClient.set(oid, known)
      this.#toServer.set(known, oid)
    }
    for (const [name, oid] of reported)
      if (types.get(oid)?.name === name) for (const map of [this.#toClient, this.#toServer]) map.delete(oid)
  }

  /** Whether the database has the OIDs that the session knows. */
  get changesNothing(): boolean {
    return this.#toClient.size === 0
  }

  /**
   * Returns the mapping for the next database of the session.
   *
   * @param left the types of the present one, as they are now
   */
  next(left: TypeList = NO_TYPES, entered: TypeList = NO_TYPES): TypeOids {
    const reported = this.#reportedBy.get(left) ?? this.#seen(left)
    this.#reportedBy.set(left, reported)
    const known = mappingCache.get(reported) ?? new WeakMap<TypeList, TypeOids>()
    const oids = known.get(entered) ?? new TypeOids(reported, entered)
    mappingCache.set(reported, known.set(entered, oids))
    return oids
  }

  /** Returns the client's OID for a type of the database. The argument must be known to be a type's OID. */
  readonly toClient = (oid: number): number => this.#toClient.get(oid) ?? oid

  /** Returns the database's OID for a type of the client. The argument must be known to be a type's OID. */
  readonly toServer = (oid: number): number => this.#toServer.get(oid) ?? oid

  #seen(types: TypeList): ReportedOids {
    const seen = Array.from(types, ([oid, { name }]) => [name, this.toClient(oid)] as const)
    const isSame = seen.length === this.#reported.size && seen.every(([name, oid]) => this.#reported.get(name) === oid)
    return isSame ? this.#reported : new Map(seen)
  }
}
