import { MEMBER_OF } from './catalog.ts'
import type { Properties, ServerRole } from './catalog.ts'
import { isSamePassword, withoutSecretHash } from './secrets.ts'

// Keeps a change of the home from undoing a change of a role. Example: a role is locked in us-east, which fails before
// eu-west has locked it too. If everybody simply copied the new home's catalog, us-east would unlock the role on its return.
//
// So changes travel, and not catalogs. Each agent stores what its server's roles were like at its last look. What has changed
// since at the home gets a new version, property by property. All agents merge their records, and the higher version wins.

type Versioned = readonly [value: string | null, version: number]

/**
 * What each role should be like, by an id that survives a rename. Memberships name their groups by that id. The property
 * `kind` is `used`, `unused` or `administrator`, and null once the role is dropped.
 */
export type WantedRoles = Readonly<Record<string, Readonly<Record<string, Versioned>>>>

/** A role of one server at the agent's last look. A role without an id is unrelated, and is never changed. */
interface SeenRole {
  readonly use: ServerRole['use']
  readonly id?: string
  readonly properties?: Properties
  /** Somebody has locked the role on this server only. The agent does not undo that. */
  readonly isLockedHere?: boolean
}

/** The document in `meridian.role_record`. */
export interface RoleRecord {
  /** The system identifier of the server. After a restore into another server, the OIDs in `seen` mean nothing. */
  readonly system: string
  readonly isHome: boolean
  readonly wanted: WantedRoles
  /**
   * At this time, the agent had merged the records of all databases. An earlier change that `wanted` lacks is therefore in no
   * database any more: a restore has undone it.
   */
  readonly completeAtMs?: number
  /** By OID. */
  readonly seen: Readonly<Record<string, SeenRole>>
}

/** A server's catalog, and the record that its database has stored. */
export interface Look {
  readonly system: string
  readonly nowMs: number
  readonly roles: readonly ServerRole[]
  readonly record: RoleRecord
}

export const valuesOf = (role: WantedRoles[string] = {}): Properties =>
  Object.fromEntries(Object.entries(role).map(([property, [value]]) => [property, value]))

/** The roles that are not dropped, by id. */
export const livingRoles = (wanted: WantedRoles): Map<string, Properties> =>
  new Map(Object.entries(wanted).flatMap(([id, role]) => (role['kind']?.[0] ? [[id, valuesOf(role)] as const] : [])))

export const isSame = (property: string, a: string | null = null, b: string | null = null): boolean =>
  property === 'password' && a !== null && b !== null ? isSamePassword(a, b) : a === b

/** The result does not depend on the order. Of two values with the same version, a lock or a revocation wins. */
export function mergeRoles(all: readonly WantedRoles[]): Record<string, Record<string, Versioned>> {
  const merged: Record<string, Record<string, Versioned>> = {}
  for (const [id, role] of all.flatMap((each) => Object.entries(each))) {
    if (!/#\d+$/.test(id)) continue
    const into = (merged[id] ??= {})
    for (const [property, [stored, version]] of Object.entries(role)) {
      const value = property === 'password' ? withoutSecretHash(stored) : stored
      const [known, knownVersion] = into[property] ?? [null, -1]
      const winsTie = known !== null && (value === null || value < known)
      if (version > knownVersion || (version === knownVersion && winsTie)) into[property] = [value, version]
    }
  }
  return merged
}

interface Circumstances {
  /** Default: as in the record. */
  readonly isHome?: boolean
  /** The last look was a moment ago. Otherwise a change may be old, and gives way to any that another home has made. */
  readonly isWatched?: boolean
}

/** Returns the record that follows from a look at the catalog, and from what other databases want. */
export function nextRecord(look: Look, others: readonly WantedRoles[], circumstances: Circumstances = {}): RoleRecord {
  const { system, nowMs, roles, record } = look
  const { isHome = record.isHome, isWatched = false } = circumstances
  const before = record.system === system ? record.seen : {}
  const countsChanges = isHome || record.isHome
  const wanted = mergeRoles([record.wanted, ...others])
  const want = (id: string, property: string, value: string | null): void => {
    const role = (wanted[id] ??= {})
    const [own, latest] = [record.wanted[id]?.[property]?.[1] ?? 0, role[property]?.[1] ?? 0]
    const locks = value === null && ['login', 'kind'].includes(property)
    if (isWatched || locks || record.wanted[id] === undefined) role[property] = [value, Math.max(latest + 1, nowMs)]
    else if (own === latest) role[property] = [value, own + 1]
  }

  const present = new Set(roles.map(({ oid }) => oid))
  for (const [oid, { id }] of Object.entries(before))
    if (countsChanges && id !== undefined && !present.has(oid) && wanted[id]?.['kind']?.[0]) want(id, 'kind', null)

  const ids = identify(roles, before, record.wanted, wanted, countsChanges)
  const seen: Record<string, SeenRole> = {}
  for (const role of roles) {
    const { oid, use } = role
    const id = ids.get(oid)
    seen[oid] = { use }
    if (id === undefined) continue
    const last = before[oid]?.properties
    // A password that is unknown for a while must still be compared with the one before.
    const properties: Properties = {
      ...(last?.['password'] !== undefined && { password: withoutSecretHash(last['password']) }),
      ...propertiesOf(role, ids),
    }
    const [recorded, isNew] = [valuesOf(record.wanted[id]), wanted[id] === undefined]
    const hasChanged = (property: string): boolean =>
      property === 'password' && last?.[property] === undefined
        ? wanted[id]?.[property] === undefined
        : last !== undefined &&
          !isSame(property, last[property], properties[property]) &&
          !isSame(property, recorded[property], properties[property])
    if (countsChanges && (isNew || wanted[id]?.['kind']?.[0])) {
      for (const property of Object.keys({ ...last, ...properties }))
        if (isNew || hasChanged(property)) want(id, property, properties[property] ?? null)
    }
    const wasLocked = last === undefined ? !role.isCopy : last['login'] === 'true' && recorded['login'] === 'true'
    const isLockedHere =
      properties['login'] === null &&
      wanted[id]?.['login']?.[0] === 'true' &&
      (wasLocked || before[oid]?.isLockedHere === true)
    if (isLockedHere && isHome) want(id, 'login', null)
    seen[oid] = { use, id, properties, isLockedHere: isLockedHere && !isHome }
  }
  return { system, isHome, wanted, seen }
}

/** Finds the ids of the server's roles, by OID. At the home, a role gets a new id when it is created, or begins to use the database. */
function identify(
  roles: readonly ServerRole[],
  before: RoleRecord['seen'],
  wantedBefore: WantedRoles,
  wanted: WantedRoles,
  isHome: boolean,
): Map<string, string> {
  const ids = new Map(
    Object.entries(before).flatMap(([oid, { id }]) =>
      id && roles.some((role) => role.oid === oid) ? [[oid, id] as const] : [],
    ),
  )
  const taken = new Set(ids.values())
  const freeIn = (all: WantedRoles): Map<string | null | undefined, string> =>
    new Map([...livingRoles(all)].filter(([id]) => !taken.has(id)).map(([id, role]) => [role['name'], id]))
  const [free, freeBefore] = [freeIn(wanted), freeIn(wantedBefore)]
  const [isFirstRecord, isFirstLook] = [Object.keys(wanted).length === 0, Object.keys(before).length === 0]
  for (const { oid, name, use, isCopy, isReserved, isAdministrator } of roles) {
    if (ids.has(oid) || isReserved) continue
    const isCreated = !isFirstLook && before[oid] === undefined && use !== 'elsewhere' && !isAdministrator
    const readsNow = use === 'everywhere' && (isFirstRecord || (!isFirstLook && before[oid]?.use !== use))
    const enters = isHome && (use === 'here' || isCreated || readsNow)
    // The home may have dropped or renamed a role between the creation of its copy and this first look at that copy.
    const known = free.get(name) ?? (isCopy && before[oid] === undefined ? freeBefore.get(name) : undefined)
    if (known !== undefined && !taken.has(known) && (enters || isCopy || use === 'here')) {
      ids.set(oid, known)
      taken.add(known)
    } else if (enters) {
      let n = 1
      while (`${name}#${n}` in wanted) n++
      ids.set(oid, `${name}#${n}`)
    }
  }
  return ids
}

/** The role's properties in the form of {@link WantedRoles}. Memberships in unrelated groups are left out. */
function propertiesOf({ properties, use, isAdministrator }: ServerRole, ids: ReadonlyMap<string, string>): Properties {
  const entries = Object.entries(properties).flatMap(([property, value]) => {
    if (!property.startsWith(MEMBER_OF) || property.startsWith(`${MEMBER_OF}pg_`)) return [[property, value] as const]
    const group = ids.get(property.slice(MEMBER_OF.length))
    return group === undefined ? [] : [[MEMBER_OF + group, value] as const]
  })
  const kind = isAdministrator ? 'administrator' : use === 'here' || use === 'everywhere' ? 'used' : 'unused'
  return { ...Object.fromEntries(entries), kind }
}
