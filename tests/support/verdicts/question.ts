/**
 * The faults add up:
 *
 * - `stopped`: a stream stands still.
 * - `dead`: ap-southeast is dead too. The server still has its last map.
 * - `restarted`: the server has just started, and has no map of ap-southeast.
 */
export type Situation = 'stopped' | 'dead' | 'restarted'

/** Parts that an answer must have. In it, each run of white space counts as one space. */
export type Answer = readonly (string | RegExp)[]

/** What is asked, its answer under all faults, and its answers before that. */
export type Question = readonly [string, Answer, Partial<Record<Exclude<Situation, 'restarted'>, Answer>>?]

export const always = (line: string, ...answer: Answer): Question => [line, answer, { stopped: answer, dead: answer }]

/** How the agent names the duplicate key. */
export const THE_ROW = 'stands still at the row (tenant, id)=(1, 1)'

/** Why something is not asked. `acts` does not excuse a dry run. */
export interface Unasked {
  /** It changes something or runs a process, and reports only that. */
  readonly acts: string
  /** It shows or checks stored records alone, and fails without them. */
  readonly records: string
  /** It is about files, one process, or nodes that are not PostgreSQL. */
  readonly elsewhere: string
  /** A command or route that is asked gives its answer. */
  readonly twins?: string
}
