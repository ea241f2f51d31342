// Serves a read from a database that lacks some tenants, but has all that this read needs. For example, tenant 57 is restricted to
// eu-west and tenant 2 to us-east, so no database has all. An ORM loads the shared tenant 1 together with the customer's:
//
//     SELECT * FROM settings WHERE tenant_id = ANY ('{1, 57}');  -- runs in eu-west, which owns 57 and is a standby of 1
//
// No commit waits for such a partial copy, so nothing bounds its age. The statement therefore waits until the copy has every
// commit of its tenants from before it arrived, which takes a round trip. `part.ts` tries this only in place of a refusal.

import { confirmed } from './confirmed.ts'
import type { Situation } from './facts.ts'
import { mayUseTenantCopies, onTenantCopies } from './latest.ts'
import type { Route } from './outcomes.ts'
import { mayGo } from './pinning.ts'
import type { RefusalName } from './reasons.ts'

/** The refusals that mean only that a copy of all tenants is out of reach. */
const FOR_LACK_OF_COPY: ReadonlySet<RefusalName> = new Set([
  'no-complete-copy',
  'read-after-write',
  'read-tied-to-region',
] as const)

/** Returns the route to a database that has the statement's tenants, if that can replace `outcome`, and otherwise `outcome`. */
export function orPartialCopy(at: Situation, outcome: Route): Route {
  const { analysis, facts } = at
  const { transaction, answers } = facts
  if (outcome.kind !== 'refuse' || !FOR_LACK_OF_COPY.has(outcome.reason) || !mayUseTenantCopies(at)) return outcome
  // The statement's own values come first, because probes may have to be repeated.
  for (const extent of [undefined, 'remote', 'local'] as const) {
    const here = onTenantCopies(at, extent)
    if (here !== undefined) return here
    const holder = answers.holderOf(analysis, extent)
    if (typeof holder === 'object' && mayGo(at, 'probed-owner'))
      return confirmed(at, { kind: 'go', to: 'owner', key: holder.key, reason: 'needs-tenant-copies' })
  }
  // An earlier read has led the transaction to an owner that has only some of the keys. The others are most likely those of the
  // session's own region, which may have copies of the rest. A statement that has already changed its database does not turn round.
  const mayReturn = at.owner === 'missing' && transaction.isAway && transaction.hops === 0 && mayGo(at, 'probed-owner')
  return mayReturn ? confirmed(at, { kind: 'go', to: 'session-database', reason: 'needs-tenant-copies' }) : outcome
}
