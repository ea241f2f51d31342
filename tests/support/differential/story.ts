// What a differential test plays: sessions of one region's proxy, and what happens around them.

import type { Limit } from './limits.ts'

export type Region = 'us' | 'eu'

export interface Statement {
  /** `OWNS(tenant)` stands for a check of the route. It is left out while a range moves. */
  readonly sql: string
  readonly values?: readonly (string | number | bigint)[]
  /** The story makes sense without it. */
  readonly isOptional?: boolean
}

/** How a driver sends statements. */
export const FORMS = [
  'simple',
  'one query',
  'pipelined queries',
  'unnamed',
  'named',
  'binary',
  'prepared before',
  'described first',
  'one sync',
  'flushed',
  'pipelined syncs',
] as const
export type Form = (typeof FORMS)[number]

/** `home`: the first range, with tenant 1 and the global rows. `tenant`: tenant 11. Each goes to the region where it is not. */
export type Mover = 'home' | 'tenant'

/** `outage`: `us` applies nothing from `eu`. `restriction`: `us` keeps no copy of tenant 21. */
export type Condition = 'outage' | 'restriction'

/** `us` keeps no copy of tenant 21, and `eu` none of tenant 11, so that no database has all. */
export type TwoRestrictions = 'pair of restrictions'

/** The proxy of a region, or `impatient`: a second proxy of `us` with a short hold time. */
export type ProxyName = Region | 'impatient'

export interface Work {
  readonly kind: 'work'
  /** Of `Story.logins`. */
  readonly session: number
  /** The proxy of the session, if it is not that of the story's region. */
  readonly proxy?: ProxyName | undefined
  readonly form: Form
  readonly statements: readonly Statement[]
  /** The limits of the manual that it may meet, or true for all of them. */
  readonly mayBeRefused: boolean | readonly Limit[]
  /** The work must be refused, with this hint. */
  readonly hint?: RegExp | undefined
  /** Begins before that statement, or before the pipeline that has it. */
  readonly move?: { readonly at: number; readonly what: Mover; readonly isAwaited: boolean } | undefined
}

export type Step =
  | Work
  /** The next steps do not wait for it. */
  | { readonly kind: 'move'; readonly what: Mover }
  /** That region applies nothing of its stream meanwhile. */
  | { readonly kind: 'lag'; readonly region: Region; readonly ms: number }
  /** Waits for cascades and freed unique values, which reach other regions after the commit. */
  | { readonly kind: 'deletes' }
  /** Unlike a lag, a condition lasts until the story ends it, so no retry escapes it. */
  | { readonly kind: 'begin' | 'end'; readonly condition: Condition | TwoRestrictions }

export interface Story {
  /** Of the proxy. */
  readonly region: Region
  /** For each session, the tenant in the name of its database. */
  readonly logins: readonly (number | undefined)[]
  readonly steps: readonly Step[]
}

export function tell({ region, logins, steps }: Story): string {
  const names = logins.map((tenant, at) => `session ${at} at shop${tenant === undefined ? '' : `/${tenant}`}`)
  return [`Through the proxy of ${region}: ${names.join(', ')}`, ...steps.flatMap(linesOf)].join('\n')
}

function linesOf(step: Step): string[] {
  if (step.kind === 'move') return [`the ${step.what} begins to move`]
  if (step.kind === 'lag') return [`${step.region} lags for ${step.ms} ms`]
  if (step.kind === 'deletes') return ['the deletes reach all regions']
  if (step.kind !== 'work') return [`the ${step.condition} ${step.kind}s`]
  const { move } = step
  const statements = step.statements.flatMap(({ sql, values = [] }, at) => [
    ...(move?.at === at ? [`(the ${move.what} ${move.isAwaited ? 'moves' : 'begins to move'})`] : []),
    `${sql.replaceAll('\n', '\\n')}${values.length > 0 ? ` [${values.join(', ')}]` : ''}`,
  ])
  return [`session ${step.session}, ${step.form}:`, ...statements.map((line) => `    ${line}`)]
}

/** Stories with less in them, the shortest first. */
export function* shorter(story: Story): Generator<Story> {
  const { steps } = story
  for (let size = Math.floor(steps.length / 2); size >= 1; size = Math.floor(size / 2))
    for (let at = 0; at < steps.length; at += size) yield { ...story, steps: steps.toSpliced(at, size) }
  for (const [at, step] of steps.entries()) {
    if (step.kind !== 'work') continue
    const changed = (part: Partial<Work>): Story => ({ ...story, steps: steps.with(at, { ...step, ...part }) })
    if (step.move !== undefined) yield changed({ move: undefined })
    if (step.form !== 'simple') yield changed({ form: 'simple' })
    for (const [each, { isOptional }] of step.statements.entries())
      if (isOptional === true) yield changed({ statements: step.statements.toSpliced(each, 1) })
  }
}
