// Reads and writes the files of `tests/int/postgres/routing-cases/`, whose README describes the format.

import { readdirSync, readFileSync } from 'node:fs'
import { join } from 'node:path'

export const CASES_FOLDER = new URL('../../int/postgres/routing-cases', import.meta.url).pathname

export type Region = 'us' | 'eu'

export interface Session {
  readonly user: string
  /** The tenant that the login names. */
  readonly tenant: string | undefined
  readonly proxy: Region
}

export interface Step {
  readonly sql: string
  /** The comment behind the statement, such as `eu` or `refused: two-owners`. Without one, it only has to succeed. */
  readonly outcome: string | undefined
}

/** What becomes of a whole case. */
export type Verdict = 'runs' | 'forwarded' | 'waits' | 'refused'

export const FORECASTERS = ['inspect', 'dry run'] as const
export type Forecaster = (typeof FORECASTERS)[number]

/** A forecast that differs from what the proxy does. The README explains each cause. */
export interface Disagreement {
  readonly verdict: string
  readonly cause: string
}

export interface RoutingCase {
  /** The lines of its comment. */
  readonly title: string
  readonly session: Session
  readonly steps: readonly Step[]
  /** What the proxy records for the dry run, such as `complete-copy (forwarded)`. */
  readonly needs: readonly string[]
  readonly disagreements: Readonly<Partial<Record<Forecaster, Disagreement>>>
}

export interface CaseFile {
  readonly name: string
  readonly path: string
  readonly placement: string
  /** The paragraphs of the file: cases, and the text between them. */
  readonly paragraphs: readonly (RoutingCase | string)[]
  readonly cases: readonly RoutingCase[]
}

const SESSION = /^session: (?:(\w+)@)?shop(?:\/(\d+))? through (us|eu)$/m
const DISAGREEMENT = /^(inspect|dry run): (\w+) \((.+)\)$/
const NEEDS = 'needs: '
/** Comments are aligned, unless a statement is longer than this. */
const ALIGNED_WIDTH_MAX = 100

function parseCase(paragraph: string, session: Session): RoutingCase {
  const title: string[] = []
  const steps: Step[] = []
  const disagreements: Partial<Record<string, Disagreement>> = {}
  let needs: string[] = []
  for (const line of paragraph.split('\n')) {
    const [, forecaster, verdict = '', cause = ''] = DISAGREEMENT.exec(line) ?? []
    if (forecaster !== undefined) disagreements[forecaster] = { verdict, cause }
    else if (line.startsWith('#')) title.push(line)
    else if (line.startsWith(NEEDS)) needs = line.slice(NEEDS.length).split(', ')
    else {
      const [sql = '', outcome] = line.split(/ +-- /)
      steps.push({ sql, outcome })
    }
  }
  return { title: title.join('\n'), session, steps, needs, disagreements }
}

function readCaseFile(name: string): CaseFile {
  const path = join(CASES_FOLDER, name)
  const [heading = '', ...rest] = readFileSync(path, 'utf8').trim().split(/\n\n+/)
  const placement = /^placement: (.+)$/m.exec(heading)?.[1]
  if (placement === undefined) throw new Error(`${name} must begin with its placement`)
  let session: Session | undefined
  const paragraphs = [heading, ...rest].map((paragraph) => {
    const [line, user = 'app', tenant, proxy] = SESSION.exec(paragraph) ?? []
    if (line !== undefined) session = { user, tenant, proxy: proxy as Region }
    if (line !== undefined || paragraph === heading) return paragraph
    if (session === undefined) throw new Error(`${name} must name a session before its first case`)
    return parseCase(paragraph, session)
  })
  return { name, path, placement, paragraphs, cases: paragraphs.filter((each) => typeof each !== 'string') }
}

export const readCaseFiles = (): CaseFile[] =>
  readdirSync(CASES_FOLDER)
    .filter((name) => name.endsWith('.txt'))
    .map(readCaseFile)

function formatCase({ title, steps, needs, disagreements }: RoutingCase): string {
  const widths = steps.flatMap(({ sql, outcome }) => (outcome === undefined ? [] : sql.length))
  const width = Math.max(0, ...widths.filter((each) => each <= ALIGNED_WIDTH_MAX))
  return [
    title,
    ...steps.map(({ sql, outcome }) => (outcome === undefined ? sql : `${sql.padEnd(width)}  -- ${outcome}`)),
    ...(needs.length === 0 ? [] : [NEEDS + needs.join(', ')]),
    ...Object.entries(disagreements).map(([forecaster, { verdict, cause }]) => `${forecaster}: ${verdict} (${cause})`),
  ].join('\n')
}

/** Returns the text of a file with these paragraphs. */
export const formatCaseFile = (paragraphs: CaseFile['paragraphs']): string =>
  `${paragraphs.map((each) => (typeof each === 'string' ? each : formatCase(each))).join('\n\n')}\n`
