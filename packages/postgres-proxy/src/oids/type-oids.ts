import type { TypeList } from './type-lists.ts'

/** Substitute OIDs count down from here. A type gets one if its own OID means another type on the other side. */
const SPARE_OIDS = 2 ** 31 - 1

/** The OID under which a session knows each type, by the name of the type. */
type Told = ReadonlyMap<string, number>

const NOTHING_TOLD: Told = new Map()
const NO_TYPES: TypeList = new Map()
const made = new WeakMap<Told, WeakMap<TypeList, TypeOids>>()

/**
 * Maps the OIDs of user-defined types between a client and the database to which its session has moved, by the types' names.
 * Drivers learn the OID of a type once, and keep it. So a session gets in each database the OIDs that it has seen in the one
 * before. Sessions with the same past share an instance.
 */
export class TypeOids {
  /** The mapping for the database of the login, which changes nothing. */
  static readonly NONE: TypeOids = new TypeOids(NOTHING_TOLD, NO_TYPES)

  /** The user-defined types of the present database. */
  readonly types: TypeList
  readonly #told: Told
  readonly #toClient = new Map<number, number>()
  readonly #toServer = new Map<number, number>()
  readonly #toldBy = new WeakMap<TypeList, Told>()

  private constructor(told: Told, types: TypeList) {
    this.types = types
    this.#told = told
    // This also covers types that only one side has, and those that the database gets later.
    for (const oid of told.values()) {
      this.#toClient.set(oid, SPARE_OIDS - oid)
      this.#toServer.set(SPARE_OIDS - oid, oid).set(oid, SPARE_OIDS - oid)
    }
    for (const [oid, { name }] of types) {
      const known = told.get(name)
      if (known === undefined) continue
      this.#toClient.set(oid, known)
      this.#toServer.set(known, oid)
    }
    for (const [name, oid] of told)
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
    const told = this.#toldBy.get(left) ?? this.#seen(left)
    this.#toldBy.set(left, told)
    const known = made.get(told) ?? new WeakMap<TypeList, TypeOids>()
    const oids = known.get(entered) ?? new TypeOids(told, entered)
    made.set(told, known.set(entered, oids))
    return oids
  }

  /** Returns the client's OID for a type of the database. The argument must be known to be a type's OID. */
  readonly toClient = (oid: number): number => this.#toClient.get(oid) ?? oid

  /** Returns the database's OID for a type of the client. The argument must be known to be a type's OID. */
  readonly toServer = (oid: number): number => this.#toServer.get(oid) ?? oid

  #seen(types: TypeList): Told {
    const seen = Array.from(types, ([oid, { name }]) => [name, this.toClient(oid)] as const)
    const isSame = seen.length === this.#told.size && seen.every(([name, oid]) => this.#told.get(name) === oid)
    return isSame ? this.#told : new Map(seen)
  }
}
