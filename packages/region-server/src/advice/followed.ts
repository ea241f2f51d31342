import { hash } from 'node:crypto'
import type { AdvisedMove } from '@meridian/protocol'
import { integer, list, object, RecordCodec, text } from '@meridian/topology'

/** They fit into one record. */
const REMEMBERED_MAX = 30_000

/** What the policy has done with the tenants of one keyspace. It is written only when a job of the policy begins, in the same commit. */
export interface Followed {
  /** A mark for each move, oldest first. */
  readonly left: readonly string[]
  /** Those that still count against the budget. */
  readonly jobs: readonly { readonly wallMs: number; readonly moves: number }[]
}

export const NOTHING_FOLLOWED: Followed = { left: [], jobs: [] }

export const followedCodec = new RecordCodec<Followed>('followed tenants', {
  left: list(text()),
  jobs: list(object<Followed['jobs'][number]>({ wallMs: integer(), moves: integer() })),
})

/** Says that the tenant has left the region. Two equal marks would only keep a tenant where it is. */
export const markOf = (tenant: string, region: string): string =>
  hash('sha256', `${region} ${tenant}`, 'base64url').slice(0, 10)

export const withMoves = (before: Followed, moves: readonly AdvisedMove[], wallMs: number): Followed => ({
  ...before,
  left: [...new Set([...before.left, ...moves.map(({ tenant, from }) => markOf(tenant, from))])].slice(-REMEMBERED_MAX),
  jobs: [...before.jobs, { wallMs: Math.round(wallMs), moves: moves.length }],
})
