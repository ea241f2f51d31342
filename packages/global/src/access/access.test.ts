import { PERMISSIONS } from '@meridian/protocol'
import type { Permission } from '@meridian/protocol'
import { expect, it } from 'vitest'
import { grantRoles, NO_ACCESS, revokeRoles, setRole } from './access-changes.ts'
import { decodeAccess, encodeAccess } from './access-record.ts'
import type { AccessRecord, Subject } from './access-record.ts'
import { allowing, BUILT_IN_ROLES, covers, isOpen, rightsOf } from './roles.ts'

const ALICE: Subject = 'client:alice'
const BOB: Subject = 'user:bob@example.com'
const OFFICER = 'security-officer'
const begun = grantRoles(NO_ACCESS, ALICE, [OFFICER])

it('a permission covers itself, and "*" covers every resource or action', () => {
  const asked: readonly Permission[] = ['range:transfer', 'range:change', 'node:drain', 'map:read', 'region:remove']
  expect(asked.filter((wanted) => covers(['range:transfer', 'node:*', '*:read'], wanted))).toEqual([
    'range:transfer',
    'node:drain',
    'map:read',
  ])
  expect(covers(['*:*'], 'region:remove')).toBe(true)
})

it('every permission is in a built-in role, and each of their permissions exists', () => {
  const patterns = BUILT_IN_ROLES.flatMap(({ permissions }) => permissions)
  expect(PERMISSIONS.filter((permission) => !covers([...patterns, 'identity:read'], permission))).toEqual([])
  // The history comes with `meridian audit`.
  const used = patterns.filter((pattern) => !pattern.startsWith('audit:'))
  expect(used.filter((pattern) => !PERMISSIONS.some((permission) => covers([pattern], permission)))).toEqual([])
})

it('nobody may do anything without a role, except for admin until a client certificate can give roles', () => {
  const prepared = grantRoles(grantRoles(NO_ACCESS, BOB, [OFFICER]), 'client:shop', ['application'])
  expect(isOpen(prepared)).toBe(true)
  expect(rightsOf(prepared, ['client:admin']).permissions).toEqual(['*:*'])
  expect(allowing(prepared, ['client:eve', 'user:admin'], 'map:read')).toBeUndefined()
  expect(allowing(prepared, ['client:shop'], 'access:change')).toBeUndefined()
  const closed = grantRoles(prepared, ALICE, [OFFICER])
  expect(isOpen(closed)).toBe(false)
  expect(rightsOf(closed, ['client:admin'])).toEqual({ roles: [], permissions: ['identity:read'] })
  expect(rightsOf(closed, ['client:shop']).roles).toEqual(['application'])
  expect(rightsOf('unreadable', [ALICE])).toEqual({ roles: [], permissions: ['identity:read'] })
})

it('somebody has the roles of each of his names, and no others', () => {
  const both = grantRoles(grantRoles(begun, BOB, ['viewer']), 'group:sre', ['shard-operator', 'shard-operator'])
  expect(rightsOf(both, [BOB]).roles).toEqual(['viewer'])
  expect(rightsOf(both, [BOB, 'group:sre']).roles).toEqual(['viewer', 'shard-operator'])
  expect(rightsOf(both, ['user:alice', 'client:bob@example.com']).roles).toEqual([])
  expect(rightsOf(revokeRoles(both, 'group:sre', []), [BOB, 'group:sre']).roles).toEqual(['viewer'])
})

it('a role can be for one region, and two of them add up', () => {
  const access = grantRoles(begun, BOB, ['region-operator@us-east', 'shard-operator@eu-west', 'viewer'])
  expect(rightsOf(access, [BOB]).permissions).toContain('node:*@us-east')
  expect(allowing(access, [BOB], 'node:drain')).toEqual({
    actsAs: ['region-operator@us-east'],
    onlyIn: ['us-east'],
  })
  expect(allowing(access, [BOB], 'shard:move')?.onlyIn).toEqual(['eu-west', 'us-east'])
  expect(allowing(access, [BOB], 'status:read')).toEqual({ actsAs: ['viewer'] })
  expect(allowing(access, [BOB], 'settings:change')).toBeUndefined()
  expect(allowing(grantRoles(access, BOB, ['region-operator']), [BOB], 'node:drain')).toEqual({
    actsAs: ['region-operator'],
  })
})

const refusals: readonly [string, () => AccessRecord, string][] = [
  ['the end of the last security officer', () => revokeRoles(begun, ALICE, []), 'no client certificate'],
  ['the same, if a person is one too', () => revokeRoles(grantRoles(begun, BOB, [OFFICER]), ALICE, []), 'no client'],
  ['an unknown role', () => grantRoles(begun, BOB, ['admin']), 'there is no role admin; there are: viewer'],
  ['a role for one region that concerns all', () => grantRoles(begun, BOB, [`${OFFICER}@us-east`]), 'for one region'],
  ['another meaning of a built-in role', () => setRole(begun, 'viewer', ['*:*']), 'built in'],
  ['a permission that nothing needs', () => setRole(begun, 'mover', ['range:fly']), 'nothing needs'],
]
it.each(refusals)('%s is refused', (_, change, message) => {
  expect(change).toThrow(message)
})

it('a role of the world can be changed, and is deleted only when nobody has it', () => {
  const first = grantRoles(setRole(NO_ACCESS, 'mover', ['range:transfer']), ALICE, [OFFICER, 'mover'])
  const changed = setRole(first, 'mover', ['range:transfer', 'map:read'])
  expect(rightsOf(changed, [ALICE]).permissions).toContain('map:read')
  expect(() => setRole(changed, 'mover', [])).toThrow('client:alice has the role mover')
  expect(setRole(revokeRoles(changed, ALICE, ['mover']), 'mover', [])).toEqual(begun)
})

it('fields of a newer version survive a change', () => {
  const stored = {
    grants: [{ subject: ALICE, roles: [OFFICER], until: 7 }],
    roles: [{ name: 'mover', permissions: ['range:transfer'], note: 'x' }],
    later: true,
  }
  const read = decodeAccess(Buffer.from(JSON.stringify(stored)))
  const changed = setRole(grantRoles(read, ALICE, ['viewer']), 'mover', ['map:read'])
  expect(JSON.parse(Buffer.from(encodeAccess(changed)).toString())).toEqual({
    grants: [{ subject: ALICE, roles: [OFFICER, 'viewer'], until: 7 }],
    roles: [{ name: 'mover', permissions: ['map:read'], note: 'x' }],
    secondPerson: true,
    later: true,
  })
})

it.each(['a/b', '..', '.alice', 'a,b', '"a"', 'a%41', '*', 'a'.repeat(65)])(
  'client:%s cannot be issued, so it gets no first role and is never the only officer',
  (name) => {
    const subject: Subject = `client:${name}`
    expect(() => grantRoles(NO_ACCESS, subject, [OFFICER])).toThrow('cannot be the name of a client certificate')
    const stored = decodeAccess(encodeAccess({ ...NO_ACCESS, grants: [{ subject, roles: ['viewer'] }] }))
    expect(() => grantRoles(stored, subject, [OFFICER])).toThrow('no client certificate could give roles')
    const both = grantRoles(grantRoles(stored, ALICE, [OFFICER]), subject, [OFFICER])
    expect(() => revokeRoles(both, ALICE, [])).toThrow('no client certificate could give roles')
    expect(revokeRoles(both, subject, []).grants).toEqual(begun.grants)
  },
)
