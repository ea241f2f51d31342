import type { MixedOutcome, MixedRefusal } from '../stored/mixed/protocol.ts'

// The decisions of the two-phase commit of a mixed transaction, which writes a tenant at its origin and global rows at the
// home (see `stored/mixed/protocol.ts`). They use the databases only through the ports below, so a simulation can run them.
// Each function may be interrupted at any point, and then be called again with what the databases have stored.

export type Decision = 'commit' | 'rollback'

/** A transaction that is prepared at the node `home`. Each attempt has another `gid`, and only that of the vote can commit. */
export interface Prepared {
  readonly home: string
  readonly gid: string
}

/** What the origin's agent can do for one request. A call to the home may fail and still take effect, even much later. */
export interface OriginPort {
  /** The stored vote, if there is one. */
  readonly vote: Prepared | MixedRefusal | undefined
  /** Applies the changes at the home, and prepares them. */
  prepare(): Promise<Prepared | MixedRefusal>
  storeVote(vote: Prepared | MixedRefusal): Promise<void>
  /** Waits until the application's transaction has ended. */
  decision(prepared: Prepared): Promise<Decision>
  /** Ends the prepared transaction, unless somebody else has. The outcome says what the home has really done. */
  finish(prepared: Prepared, decision: Decision): Promise<Exclude<MixedOutcome, 'lost'>>
  /** With `lost`, the same commit adds the changes to the list of lost transactions. */
  storeOutcome(outcome: MixedOutcome): Promise<void>
}

/** Takes a request to its outcome. */
export async function coordinate(port: OriginPort): Promise<void> {
  const vote = port.vote ?? (await port.prepare())
  if (port.vote === undefined) await port.storeVote(vote)
  if (!('gid' in vote)) return port.storeOutcome('aborted')
  const decision = await port.decision(vote)
  if (decision === 'rollback') {
    // The client need not wait for the home, whose agent also rolls back by itself.
    await port.storeOutcome('aborted')
    await port.finish(vote, decision)
    return
  }
  const outcome = await port.finish(vote, decision)
  await port.storeOutcome(outcome === 'aborted' ? 'lost' : outcome)
}

/** What the home's agent can find out about one of its prepared transactions. */
export interface HomePort {
  askOrigin(): Promise<Decision | 'running' | 'unreachable'>
  /** Whether another database than the origin writes the tenant now. */
  hasOriginLostTenant(): Promise<boolean>
}

/**
 * Decides a prepared transaction that the origin's agent has left behind. Undefined means that it must stay. Only a takeover
 * of the origin, and never a timeout, ends the wait for it. If the origin has committed after all, it lists the rows as lost.
 */
export async function resolve(port: HomePort): Promise<Decision | undefined> {
  const answer = await port.askOrigin()
  if (answer === 'running') return undefined
  if (answer !== 'unreachable') return answer
  return (await port.hasOriginLostTenant()) ? 'rollback' : undefined
}
