// Searches the owners of tenants, one after the other, for a row that a statement names by its key. If one tenant is restricted
// to eu-west and another to us-east, no database has all rows. A statement such as `SELECT * FROM events WHERE slug = $1` can
// still be answered: its transaction moves from owner to owner, until a look-up (a query for the tenant of the row with that key)
// finds the row. The statement finds no row only if the databases that lacked it own all tenants between them.
// `pending-statement.ts` calls `next` each time a look-up has failed.
//
// The proxy first tries to ask all owners at once, on its own connections. This search runs with the session's settings, so it
// also works where those connections cannot answer, such as tables with row-level security.

import { holds, union } from '@meridian/postgres'
import type { Owned } from '@meridian/postgres/routing'
import type { Named, StatementAnalysis } from '@meridian/postgres/statements'
import type { KeyRange } from '@meridian/topology'
import type { RoutedSession } from '../routed-session.ts'
import { ALL_KEYS } from './owners.ts'
import type { Found } from './owners.ts'

/** The search for the rows of one statement. It goes on when the transaction is rolled back and run again at the next owner. */
export class OwnerSearch {
  /** The look-ups of the statement that is being searched for, joined. They identify the search. */
  #lookUps = ''
  /** The ranges that each database owned when it lacked the rows, by its address. */
  readonly #lacking = new Map<string, readonly KeyRange[]>()

  /**
   * Notes that the session's database lacks a row. Returns the next owner to ask as `elsewhere`, `here` if the statement has
   * no rows anywhere, `moving` if some tenants could not be asked, and `missing` if that cannot be known.
   *
   * @param seesAllRows no privilege or policy can have hidden a row from the look-ups
   */
  next(
    session: RoutedSession,
    { pins }: StatementAnalysis,
    named: Named,
    found: Found,
    seesAllRows: boolean,
  ): Owned | 'moving' {
    const { destinations, server, upstream } = session
    // The search applies only if the statement names nothing but rows that this database lacks. `named` has the tenants that it
    // names directly and its look-ups, and `found` the tenant that each look-up has returned.
    if (named.tenants.length > 0 || named.lookUps.some((sql) => found.get(sql) !== undefined))
      return { owner: 'missing' }
    const lookUps = named.lookUps.join('\0')
    if (lookUps !== this.#lookUps) this.#lacking.clear()
    this.#lookUps = lookUps
    // If rows may be hidden, this database counts as asked, but rules no range out.
    this.#lacking.set(
      server.address,
      seesAllRows ? destinations.watch(server.address, upstream.options.login).owned : [],
    )
    const next = destinations.owners.find(({ address }) => !this.#lacking.has(address))
    if (next !== undefined) return { owner: 'elsewhere', key: next.key }
    // `isInserted` marks a key that the statement inserts, as a reference to a parent row. If that parent does not exist yet, the
    // new row may belong to a tenant that this database must not store.
    if (!seesAllRows || pins.some(({ isInserted }) => isInserted)) return { owner: 'missing' }
    return holds(union([...this.#lacking.values()].flat()), ALL_KEYS) ? { owner: 'here' } : 'moving'
  }

  /** Ends the search if this is its statement, which is being sent or refused now. */
  end(named: Named | undefined): void {
    if (named?.lookUps.join('\0') === this.#lookUps) this.#lacking.clear()
  }
}
