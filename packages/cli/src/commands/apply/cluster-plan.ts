import { SETTING_NAMES, SETTINGS, settingText } from '@meridian/deploy'
import type { Problem } from '@meridian/deploy'
import type { Desired } from '@meridian/deploy/desired'
import {
  grantOf,
  grantRoles,
  isOpen,
  parsePattern,
  parseRoleName,
  parseSubject,
  revokeRoles,
  setRole,
  splitRole,
} from '@meridian/global'
import type { AccessRecord } from '@meridian/global'
import type { SharedSettings } from '@meridian/topology'
import { checkKnown, collecting, refuse } from './problems.ts'

// The parts of the file that belong to no keyspace: settings, roles and grants.

export interface SettingsChange {
  readonly kind: 'set-settings'
  readonly changes: Partial<SharedSettings>
}

export type AccessChange =
  | { readonly kind: 'set-role'; readonly name: string; readonly permissions: string[] }
  | { readonly kind: 'grant' | 'revoke'; readonly subject: string; readonly roles: string[] }

export interface AccessPlan {
  readonly steps: { readonly change: AccessChange; readonly text: string }[]
  readonly held: string[]
  /** What the cluster has and the file does not name. */
  readonly unlisted: string[]
  readonly problems: Problem[]
}

export interface AccessOptions {
  readonly regions: readonly string[]
  /** The names of the caller. */
  readonly caller: readonly string[]
  /** Also take the roles that a grant of the file does not list. */
  readonly revoke: boolean
  /** Also remove the roles and subjects that their section of the file does not name. */
  readonly prune: boolean
}

/** At most one step: settings limit each other, so they change together. */
export function settingsSteps(
  { settings = {} }: Desired,
  present: SharedSettings,
): { change: SettingsChange; text: string }[] {
  const names = SETTING_NAMES.filter(
    (name) => settings[name] !== undefined && settings[name] !== present[SETTINGS[name].field],
  )
  if (names.length === 0) return []
  const changes: Partial<SharedSettings> = Object.fromEntries(
    names.map((name) => [SETTINGS[name].field, settings[name]]),
  )
  const texts = names.map(
    (name) => `${name} ${settingText(present, name)} -> ${settingText({ ...present, ...changes }, name)}`,
  )
  return [{ change: { kind: 'set-settings', changes }, text: `settings: ${texts.join(', ')}` }]
}

/** The record after a change, by the rules of the servers. @throws MeridianError with which they would refuse */
export function changedAccess(record: AccessRecord, change: AccessChange): AccessRecord {
  if (change.kind === 'set-role')
    return setRole(record, parseRoleName(change.name), change.permissions.map(parsePattern))
  return (change.kind === 'grant' ? grantRoles : revokeRoles)(record, parseSubject(change.subject), change.roles)
}

/** Roles, then grants, then revocations. What can end the caller's own rights comes as late as it can. Pure. */
export function accessPlan(desired: Desired, present: AccessRecord, options: AccessOptions): AccessPlan {
  const { roles = [], grants = [] } = desired
  const plan: AccessPlan = { steps: [], held: [], unlisted: [], problems: [] }
  const wanted: (AccessPlan['steps'][number] & { readonly path: Problem['path'] })[] = []
  const at = collecting(plan.problems)
  for (const [index, { name, permissions }] of roles.entries()) {
    const path = ['roles', index]
    const before = present.roles.find((role) => role.name === name)?.permissions ?? []
    if (roles.findIndex((role) => role.name === name) < index)
      plan.problems.push({ path, message: `${name} is named twice` })
    else if (new Set<string>(before).symmetricDifference(new Set(permissions)).size > 0)
      wanted.push({
        path,
        change: { kind: 'set-role', name, permissions },
        text: `role ${name}: ${permissions.join(' ')}`,
      })
  }
  for (const [index, { who: subject, roles: given }] of grants.entries()) {
    const path = ['grants', index]
    at(path, () => {
      if (grants.findIndex(({ who }) => who === subject) < index) refuse(`${subject} is named twice`)
      const before = grantOf(present, parseSubject(subject)).roles
      const missing = given.filter((role) => !before.includes(role))
      const extra = before.filter((role) => !given.includes(role))
      checkKnown(
        missing.flatMap((role) => splitRole(role).region ?? []),
        options.regions,
      )
      if (missing.length > 0)
        wanted.push({
          path,
          change: { kind: 'grant', subject, roles: missing },
          text: `${subject}: grant ${missing.join(' ')}`,
        })
      if (extra.length === 0) return
      if (options.revoke || options.prune)
        wanted.push({
          path,
          change: { kind: 'revoke', subject, roles: extra },
          text: `${subject}: revoke ${extra.join(' ')}`,
        })
      else plan.held.push(`${subject} also has ${extra.join(' ')}; --revoke takes that away`)
    })
  }
  for (const { subject, roles: held } of desired.grants ? present.grants : []) {
    if (grants.some(({ who }) => who === subject)) continue
    if (options.prune)
      wanted.push({
        path: ['grants'],
        change: { kind: 'revoke', subject, roles: [...held] },
        text: `${subject}: revoke ${held.join(' ')}`,
      })
    else plan.unlisted.push(`${subject} with ${held.join(' ')}; --prune revokes that`)
  }
  for (const { name } of desired.roles ? present.roles : []) {
    if (roles.some((role) => role.name === name)) continue
    if (options.prune)
      wanted.push({
        path: ['roles'],
        change: { kind: 'set-role', name, permissions: [] },
        text: `role ${name}: delete`,
      })
    else plan.unlisted.push(`role ${name}; --prune deletes it`)
  }

  let record = present
  const take = ({ path, change, text }: (typeof wanted)[number]): void =>
    at(path, () => {
      record = changedAccess(record, change)
      plan.steps.push({ change, text })
    })
  const rank = (change: AccessChange): number => {
    // A role can be deleted once nobody has it.
    if (change.kind === 'set-role') return change.permissions.length > 0 ? 0 : 6
    const isOwn = options.caller.includes(change.subject)
    if (change.kind === 'revoke') return isOwn ? 5 : 4
    // The first certificate that can grant roles ends the rights of client:admin.
    const alone = { ...record, grants: [{ subject: parseSubject(change.subject), roles: change.roles }] }
    return isOpen(alone) ? 1 : isOwn ? 2 : 3
  }
  // The rank of a grant depends on the new roles.
  const isFirst = ({ change }: (typeof wanted)[number]): boolean => change.kind === 'set-role' && rank(change) === 0
  wanted.filter(isFirst).forEach(take)
  wanted
    .filter((step) => !isFirst(step))
    .toSorted((a, b) => rank(a.change) - rank(b.change))
    .forEach(take)
  return plan
}

export const exportedSettings = (settings: SharedSettings): object => ({
  settings: Object.fromEntries(
    SETTING_NAMES.map((name) => [name, name === 'moratorium' ? settings.moratorium : settingText(settings, name)]),
  ),
})

/** Empty lists are left out, so that such a file needs no permission to read roles. */
export const exportedAccess = ({ roles, grants }: AccessRecord): object => ({
  ...(roles.length > 0 && { roles: roles.map(({ name, permissions }) => ({ name, permissions })) }),
  ...(grants.length > 0 && { grants: grants.map((grant) => ({ who: grant.subject, roles: grant.roles })) }),
})
