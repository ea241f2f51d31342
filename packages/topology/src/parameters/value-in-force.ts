import { cutText } from '../text/text.ts'

/**
 * - `applied`: the process uses the value of its version, perhaps in another spelling.
 * - `pending-restart`: it will after a restart.
 * - `overridden`: something else has precedence, for some or all sessions.
 * - `differs`: it uses another value.
 */
export const VALUE_STATES = ['applied', 'pending-restart', 'overridden', 'differs'] as const

/** What a process says about one key. */
export interface ValueInForce {
  readonly key: string
  readonly value: string
  readonly state: (typeof VALUE_STATES)[number]
  /** Why, for people. Empty if it is applied. */
  readonly note: string
}

const CHARS_MAX = 120
const cut = (text: string): string => (text.length > CHARS_MAX ? `${cutText(text, CHARS_MAX)}…` : text)

/** For the detail `values` of a report. Long texts are cut, so that the largest set fits. */
export const inForceText = (values: readonly ValueInForce[]): string =>
  JSON.stringify(values.map(({ key, value, state, note }) => [key, cut(value), state, cut(note)]))

/** Any application may have sent the text. Undefined if it has another form. A state of a later release counts as `differs`. */
export function parseInForce(text: string): ValueInForce[] | undefined {
  try {
    return (JSON.parse(text) as unknown[][]).map(([key, value, state, note]) => {
      if (typeof key !== 'string' || typeof value !== 'string' || typeof note !== 'string') throw new TypeError()
      return { key, value, state: VALUE_STATES.find((known) => known === state) ?? 'differs', note }
    })
  } catch {
    return undefined
  }
}
