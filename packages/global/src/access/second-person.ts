import { createHash } from 'node:crypto'
import type { Permission } from '@meridian/protocol'
import type { Call } from '@meridian/rpc'
import type { Store } from '@meridian/store'
import { identityText, MeridianError } from '@meridian/topology'
import type { Identity } from '@meridian/topology'
import type { GlobalView } from '../global-view.ts'
import type { AccessRecord, Proposal } from './access-record.ts'
import { changeAccess } from './access-store.ts'
import { allowing, isFirstOperator, lacks, subjectsOf } from './roles.ts'

/** How long a proposal counts, and its approval with it. */
const PROPOSAL_MS = 3_600_000
const PROPOSALS_MAX = 100

/** Proposals that still count. */
export const waiting = ({ proposals = [] }: AccessRecord, nowMs: number): readonly Proposal[] =>
  proposals.filter(({ atMs }) => nowMs - atMs < PROPOSAL_MS)

/** Adds the proposal, unless the same one still counts. @throws MeridianError FORBIDDEN if another one has its id */
export function propose(access: AccessRecord, proposal: Proposal): AccessRecord {
  const counting = waiting(access, proposal.atMs)
  const known = counting.find(({ id }) => id === proposal.id)
  if (known?.by === proposal.by && known.what === proposal.what) return access
  // Ids are short, so somebody can search for a harmless operation that has the id of a harmful one.
  if (known !== undefined)
    throw new MeridianError(
      'FORBIDDEN',
      `${known.id} is the proposal of ${known.by} to ${known.what}: let another person give this command`,
    )
  if (counting.length >= PROPOSALS_MAX) throw new MeridianError('OVERLOADED', 'too many operations wait for approval')
  return { ...access, proposals: [...counting, proposal] }
}

/** @throws MeridianError FORBIDDEN if this person proposed it, or may not do it himself */
export function approve(access: AccessRecord, id: string, who: Identity, nowMs: number): AccessRecord {
  const found = waiting(access, nowMs).find((each) => each.id === id)
  if (found === undefined) throw new MeridianError('OPERATION_UNKNOWN', `nothing waits for approval as ${id}`)
  const subjects = subjectsOf(who)
  if (found.by === identityText(who)) throw new MeridianError('FORBIDDEN', 'another person has to approve it')
  // One with a role for some regions is no second person for all.
  const allowed = allowing(access, subjects, found.permission)
  if (allowed === undefined || allowed.onlyIn !== undefined) {
    throw new MeridianError('FORBIDDEN', lacks(subjects, found.permission))
  }
  const approved = { ...found, approvedBy: identityText(who) }
  return { ...access, proposals: (access.proposals ?? []).map((each) => (each === found ? approved : each)) }
}

export interface SecondPersonParts {
  readonly globalStore: Store
  readonly globalView: Pick<GlobalView, 'access'>
  readonly wallMs: () => number
}

/**
 * The handler of an operation that can do much harm. One person proposes it by calling it, another one approves it, and then
 * the first one calls it again.
 *
 * @param what the operation in words; undefined if this request changes nothing
 */
export const withSecondPerson =
  <Request, Response>(
    parts: () => SecondPersonParts,
    permission: Permission,
    what: (request: Request) => string | undefined,
    handler: (request: Request, call: Call) => Promise<Response>,
  ) =>
  async (request: Request, call: Call): Promise<Response> => {
    const operation = what(request)
    if (call.caller !== undefined && operation !== undefined)
      await approved(parts(), permission, operation, call.caller, call.signal)
    return handler(request, call)
  }

async function approved(
  { globalStore, globalView, wallMs }: SecondPersonParts,
  permission: Permission,
  what: string,
  caller: Identity,
  signal: AbortSignal,
): Promise<void> {
  const { access } = globalView
  if (access === 'unreadable' || isFirstOperator(access, subjectsOf(caller)) || !access.secondPerson) return
  const by = identityText(caller)
  const id = createHash('sha256')
    .update(JSON.stringify([by, what]))
    .digest('hex')
    .slice(0, 8)
  const proposal = { id, by, what, permission, atMs: Math.round(wallMs()) }
  // The store is asked, because this server may not know of the approval yet.
  const { record } = await changeAccess(globalStore, (each) => propose(each, proposal), signal)
  if (record.proposals?.find((each) => each.id === id)?.approvedBy !== undefined) return
  throw new MeridianError(
    'FORBIDDEN',
    `to ${what} needs a second person with the permission ${permission}. Ask for: meridian access approve ${id}. ` +
      'Then give this command again within an hour',
  )
}
