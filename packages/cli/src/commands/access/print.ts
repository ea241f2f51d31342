import type { GetAccessResponse, GetIdentityResponse, Proposal } from '@meridian/protocol'
import { printable } from '../../print/printable.ts'
import { tableLines } from '../../print/table.ts'
import type { Layout } from '../../print/table.ts'

const listed = (names: readonly string[]): string =>
  printable(names.join(names.some((name) => name.includes(' ')) ? ', ' : ' '))

/** Printed while `isOpen`. */
export const OPEN =
  'client:admin may do everything until a client certificate is security-officer: meridian access grant client:NAME security-officer'

export const confinedLine = (regions: readonly string[]): string => `confined regions: ${listed(regions) || 'none'}`

export function accessLines({ grants, roles, confined }: GetAccessResponse, layout: Layout): string[] {
  const table = (titles: readonly [string, string], rows: readonly (readonly [string, readonly string[]])[]) =>
    tableLines(
      [{ title: titles[0] }, { title: titles[1], wrap: true }],
      rows.map(([name, held]) => [printable(name), listed(held)]),
      layout,
    )
  return [
    ...table(
      ['who', 'roles'],
      grants.map((grant) => [grant.subject, grant.roles]),
    ),
    '',
    ...table(
      ['role', 'permissions'],
      roles.map((role) => [role.name, role.permissions]),
    ),
    '',
    confinedLine(confined),
  ]
}

export function identityLines({ subjects, roles, permissions }: GetIdentityResponse): string[] {
  return [
    `names: ${listed(subjects) || 'none, because this cluster does not use TLS'}`,
    `roles: ${listed(roles) || 'none'}`,
    `permissions: ${listed(permissions) || 'none'}`,
  ]
}

export function proposalLines(proposals: readonly Proposal[], layout: Layout): string[] {
  if (proposals.length === 0) return ['nothing waits for approval']
  return tableLines(
    [{ title: 'id' }, { title: 'who' }, { title: 'wants to', wrap: true }, { title: 'approved by' }],
    proposals.map(({ id, by, what, approvedBy }) => [id, by, what, approvedBy || '-'].map(printable)),
    layout,
  )
}
