import { mayLogIn, MEMBER_OF } from './catalog.ts'
import type { Properties, ServerRole } from './catalog.ts'
import { isSame, livingRoles, valuesOf } from './record.ts'
import type { RoleRecord } from './record.ts'
import { findSecret, MD5 } from './secrets.ts'
import type { RoleSecret } from './secrets.ts'
import type { RoleState } from './state.ts'

/** A way in which a role of one server differs from what the home wants. */
export interface RoleDifference {
  readonly role: string
  /** For people. It follows "the role NAME", and has neither a secret nor the value of a setting. */
  readonly text: string
  /** The arguments of `meridian.change_role`, which may have a secret. Without a change, `text` says what to do. */
  readonly change?: { readonly property: string; readonly value: string | null }
  /** Only an administrator makes this change. */
  readonly isDeliberate?: boolean
  /** Set if somebody has changed this server since the agent's last look. It names the property in `WantedRoles`. */
  readonly undoes?: { readonly id: string; readonly property: string }
}

/** A role is locked before anything else can fail, and unlocked only once it is complete. */
function rankOf({ change }: RoleDifference): number {
  if (change?.property === 'login') return change.value === null ? -1 : 9
  const at = ['drop', 'name', 'create', 'password', 'noinherit'].indexOf(change?.property ?? '')
  return at < 0 ? 8 : at
}

const changing = (role: string, property: string, value: string | null, text: string): RoleDifference => ({
  role,
  text,
  change: { property, value },
})

function textOf(property: string, value: string | null): string {
  const subject = property.slice(property.indexOf(':') + 1)
  if (property === 'login') return value === null ? 'should be locked' : 'should be able to log in'
  if (property === 'password')
    return value === null ? 'should have no password' : 'should have the password of the home'
  if (property.startsWith(MEMBER_OF))
    return value === null ? `should leave ${subject}` : `should be a member of ${subject} (${value})`
  if (value === 'true' && subject === property) return `should have ${property.toUpperCase()}`
  return `should have ${value === null ? 'no' : "the home's"} ${subject === property ? property.toUpperCase() : `setting ${subject}`}`
}

/**
 * Lists the differences of a server, in the order in which they are to be removed.
 *
 * @param record follows from `look`
 * @param secrets those of the home first
 */
export function roleDifferences(look: RoleState, record: RoleRecord, secrets: readonly RoleSecret[]): RoleDifference[] {
  const living = livingRoles(record.wanted)
  const byId = new Map(look.roles.map((role) => [record.seen[role.oid]?.id, role]))
  const unrelated = new Map(look.roles.filter(({ oid }) => !record.seen[oid]?.id).map((role) => [role.name, role]))
  const names = new Set(living.values().map((role) => role['name']))
  const found: RoleDifference[] = []

  const lastSeen = new Map(
    Object.values(look.record.system === look.system ? look.record.seen : {}).map(({ id, properties }) => [
      id,
      properties,
    ]),
  )

  /** Returns `undoes`, if a property has got a value that neither the last look nor the last record of the home had. */
  const undoing = (id: string, property: string, actual: string | null | undefined): Pick<RoleDifference, 'undoes'> => {
    const last = lastSeen.get(id)
    if (last === undefined || (property === 'password' && (actual === undefined || last[property] === undefined)))
      return {}
    const known = [last, valuesOf(look.record.wanted[id])]
    return known.some((each) => isSame(property, each[property], actual)) ? {} : { undoes: { id, property } }
  }

  /** The name of a group on this server, unless memberships in it do not follow. */
  const groupName = (id: string): string | undefined => {
    if (id.startsWith('pg_')) return id
    const { name, kind } = living.get(id) ?? {}
    return !name || (!byId.has(id) && (kind === 'administrator' || unrelated.has(name))) ? undefined : name
  }

  const compare = (id: string, name: string, wanted: Properties, role: ServerRole | undefined): RoleDifference[] => {
    const seen = role && record.seen[role.oid]
    const actual = seen?.properties ?? {}
    // The other properties of an administrator are privileges that its copies do not get.
    const properties =
      wanted['kind'] === 'administrator' ? ['login', 'valid until'] : Object.keys({ ...actual, ...wanted })
    const others = properties.flatMap((key) => {
      const value = wanted[key] ?? null
      if (['kind', 'name', 'password'].includes(key) || isSame(key, actual[key], value)) return []
      const group = key.startsWith(MEMBER_OF) ? groupName(key.slice(MEMBER_OF.length)) : ''
      if (group === undefined) return []
      const property = group === '' ? key : MEMBER_OF + group
      if (key === 'login' && seen?.isLockedHere)
        return {
          ...changing(name, key, value, 'should be able to log in, or be locked at the home too'),
          isDeliberate: true,
        }
      const subject = key === 'login' && value === null && role ? role.name : name
      return {
        ...changing(subject, property, value, textOf(property, value)),
        ...(role && undoing(id, key, actual[key])),
      }
    })
    const ofPassword = undoing(id, 'password', role?.properties['password'])
    return [...comparePassword(id, name, wanted, role).map((each) => ({ ...ofPassword, ...each })), ...others]
  }

  const comparePassword = (
    id: string,
    name: string,
    wanted: Properties,
    role: ServerRole | undefined,
  ): RoleDifference[] => {
    const [goal, actual] = [wanted['password'], role === undefined ? null : role.properties['password']]
    const isLogin = mayLogIn(wanted, look.nowMs)
    const askFor = (text: string): RoleDifference[] =>
      isLogin ? [{ role: name, text: `${text}. Set it with the option --password of \`meridian postgres roles\`` }] : []
    if (goal === undefined) {
      const hasNone = actual === null || (actual === undefined && role?.lacksPassword === true)
      return hasNone && wanted['kind'] !== 'administrator' ? askFor('has no password, because the home hides it') : []
    }
    if (goal === null) return actual ? [changing(name, 'password', null, textOf('password', null))] : []
    if (goal === MD5) return actual === MD5 ? [] : askFor('has an MD5 password at the home, which is not copied')
    const secret = findSecret(secrets, id, goal)
    if (secret === undefined) return askFor('has got a password at the home that Meridian cannot read')
    // A tool that computes secrets itself may keep the salt, and so the fingerprint.
    const hasOtherSecret = (look.visible.get(role?.oid ?? '') ?? secret) !== secret
    if (actual === undefined ? !isLogin : isSame('password', actual, goal) && !hasOtherSecret) return []
    const doubt = actual === undefined ? ', which this server does not confirm' : ''
    return [changing(name, 'password', secret, textOf('password', secret) + doubt)]
  }

  for (const id of Object.keys(record.wanted)) {
    const [wanted, role] = [living.get(id), byId.get(id)]
    const name = wanted?.['name'] ?? ''
    const own: RoleDifference[] = []
    if (wanted === undefined) {
      if (role === undefined || role.use === 'elsewhere') continue
      if (role.properties['login']) own.push(changing(role.name, 'login', null, textOf('login', null)))
      own.push(changing(role.name, 'drop', null, 'should be dropped'))
    } else if (role !== undefined) {
      if (wanted['kind'] === 'unused' && role.use === 'elsewhere') continue
      if (role.name !== name)
        own.push({
          ...changing(role.name, 'name', name, `should be renamed to ${name}`),
          ...undoing(id, 'name', role.name),
        })
      own.push(...compare(id, name, wanted, role))
    } else if (unrelated.has(name)) {
      const text =
        'has the name of an unrelated role of this server. Rename one of them. If they are the same, grant it CONNECT on this database'
      if (wanted['kind'] === 'used') own.push({ role: name, text })
    } else if (wanted['kind'] !== 'administrator') {
      const creation = { ...changing(name, 'create', null, 'should be created'), ...undoing(id, 'kind', null) }
      own.push(creation, ...compare(id, name, wanted, undefined))
    }
    const byHand = ({ text }: RoleDifference): RoleDifference => ({
      role: role?.name ?? name,
      text: `${text}. It is an administrator here, so change it by hand`,
    })
    found.push(...(role?.isAdministrator ? own.map(byHand) : own))
  }
  for (const { name, use, isAdministrator, properties } of living.size === 0 ? [] : unrelated.values()) {
    if (use === 'here' && !isAdministrator && properties['login'] && !names.has(name))
      found.push({
        role: name,
        text: 'can log in here, and is unknown at the home. Lock it here, or give it a privilege there',
      })
  }
  return found.toSorted((a, b) => rankOf(a) - rankOf(b))
}
