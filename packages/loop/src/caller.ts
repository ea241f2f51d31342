import { AsyncLocalStorage } from 'node:async_hooks'

/** Who asked this process for the work that runs now, for the audit log. */
export interface CallOrigin {
  /** A person, an account or a process. */
  readonly by: string
  /** The roles that allowed it, if people need roles. */
  readonly role?: string
  /** The method that was called. */
  readonly call: string
  /** The reason, if the caller gave one. */
  readonly why?: string
}

const running = new AsyncLocalStorage<{ origin: CallOrigin | undefined }>()

/** Runs `work`, and what it awaits, for somebody who called. */
export async function calledBy<T>(origin: CallOrigin, work: () => T): Promise<Awaited<T>> {
  const held: { origin: CallOrigin | undefined } = { origin }
  try {
    return await running.run(held, work)
  } finally {
    // A loop that the call has started goes on, and is not the caller's any more.
    held.origin = undefined
  }
}

/** Undefined in work that this process does by itself. */
export const callOrigin = (): CallOrigin | undefined => running.getStore()?.origin
