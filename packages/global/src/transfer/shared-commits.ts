import { callOrigin } from '@meridian/loop'
import { TXN_OPERATIONS_MAX } from '@meridian/store'
import type { Guard, Operation, Store, Txn, TxnOutcome } from '@meridian/store'
import { STAMP_KEY } from '@meridian/topology'
import { holds } from '../ownership/ownership-service.ts'
import { Gathering, whileWanted } from './gathering.ts'

/** So few steps keep their own commits, and so their own records in the audit log. */
const ALONE_MAX = 8

interface Step {
  readonly txn: Txn
  readonly signal: AbortSignal
}

/**
 * Commits the steps that many transfers take at one moment in few transactions. Besides the stamp, a step must compare only keys
 * that it writes itself, or that no step writes.
 */
export class SharedCommits {
  readonly #store: Pick<Store, 'txn'>
  readonly #gathering = new Gathering((steps: readonly Step[]) => this.#send(steps))

  constructor(store: Pick<Store, 'txn'>) {
    this.#store = store
  }

  /** A record of the audit log has one caller and one reason, so only steps that agree in both share a commit. */
  because(reason: string): Pick<Store, 'txn'> {
    return {
      txn: async (txn, signal = new AbortController().signal) => {
        const step = { txn, signal }
        const outcomes = await this.#gathering.add(step, JSON.stringify([reason, callOrigin()]))
        const outcome = await outcomes.get(step)
        return outcome !== undefined && isOutcomeOf(txn, outcome) ? outcome : this.#store.txn(txn, signal)
      },
    }
  }

  #send(steps: readonly Step[]): ReadonlyMap<Step, Promise<TxnOutcome>> {
    const batches: Batch[] = []
    if (steps.length > ALONE_MAX)
      for (const step of steps) if (batches.at(-1)?.tryAdd(step) !== true) batches.push(new Batch(step))
    return new Map(
      batches.flatMap((batch) => {
        const signals = batch.steps.map(({ signal }) => signal)
        const outcome = whileWanted(signals, (signal) => this.#store.txn(batch.txn, signal))
        return batch.steps.map((step) => [step, outcome] as const)
      }),
    )
  }
}

/** False if another step may have caused the refusal. Alone, a step with an outdated stamp would only be refused again. */
function isOutcomeOf({ guards }: Txn, outcome: TxnOutcome): boolean {
  if (outcome.committed) return true
  const { records } = outcome
  return guards.some((guard) =>
    guard.kind === 'value-below'
      ? records.some(({ key, value }) => key === guard.key && Buffer.compare(value, guard.bound) >= 0)
      : 'equals' in guard && !holds(guard, records),
  )
}

/** Steps come in the order of their stamps. So the first guard of the stamp is the strictest, and its last put the greatest. */
class Batch {
  readonly steps: Step[] = []
  readonly #guards = new Map<string, Guard>()
  readonly #operations = new Map<string, Operation>()

  constructor(first: Step) {
    this.#add(first)
  }

  get txn(): Txn {
    const guards = [...this.#guards.values()]
    return { guards, operations: [...this.#operations.values()], onRefusalRead: guards.map(({ key }) => key) }
  }

  tryAdd(step: Step): boolean {
    const { guards, operations } = step.txn
    const size = Math.max(this.#guards.size + guards.length, this.#operations.size + operations.length)
    if (size > TXN_OPERATIONS_MAX || operations.some(({ key }) => key !== STAMP_KEY && this.#operations.has(key)))
      return false
    this.#add(step)
    return true
  }

  #add(step: Step): void {
    this.steps.push(step)
    for (const guard of step.txn.guards) {
      const name = `${guard.kind} ${guard.key} ${'equals' in guard ? guard.equals : ''}`
      if (!this.#guards.has(name)) this.#guards.set(name, guard)
    }
    for (const operation of step.txn.operations) this.#operations.set(operation.key, operation)
  }
}
