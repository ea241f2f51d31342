/** One operation on one register, as seen by its client. Times in nanoseconds of one clock. */
export interface RegisterOperation {
  /** The client and its request number, for messages. */
  readonly name: string
  readonly client: string
  readonly calledAt: number
  /** Infinity: the outcome is unknown, so it may take effect at any time after the call, or never. */
  readonly returnedAt: number
  readonly action: RegisterAction
}

/** Values are marks; empty means that the register has no value. */
export type RegisterAction =
  | { readonly f: 'read'; readonly value: string }
  | { readonly f: 'write'; readonly value: string }
  /** Takes effect only if the register has the value `expected`. */
  | { readonly f: 'cas'; readonly expected: string; readonly value: string }

/** The value of the register after `action`; undefined if the action is impossible when the value is `held`. */
export function applied(held: string, action: RegisterAction): string | undefined {
  switch (action.f) {
    case 'read':
      return action.value === held ? held : undefined
    case 'write':
      return action.value
    case 'cas':
      return action.expected === held ? action.value : undefined
  }
}
