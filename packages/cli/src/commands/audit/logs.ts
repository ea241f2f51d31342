import { EXIT_CODES } from '@meridian/protocol'
import { durationMs, gapText, isMeridianError, MeridianError, messageOf, regionalLogName } from '@meridian/topology'
import type { AuditFinding, AuditGap, ErrorCode } from '@meridian/topology'
import { AuditEntries } from './entries.ts'
import type { Connection } from '../../connection/connection.ts'
import { logText } from './print.ts'
import type { CommandContext } from '../../program/program.ts'

const DAY_MS = 86_400_000
const GLOBAL = 'global'
/** Errors of one server, which must not hide the logs of the others. */
const OF_ONE_SERVER: readonly ErrorCode[] = ['UNAVAILABLE', 'OUTCOME_UNKNOWN', 'INTERNAL']

export const SINCE = '--since <duration>'

/** Also days, which no other duration of a command needs. */
export function sinceMs(text: string): number {
  const days = /^([0-9]{1,5})d$/.exec(text)?.[1]
  return days === undefined ? durationMs(text) : Number(days) * DAY_MS
}

/** How the reading of one log went. */
export interface LogRead {
  readonly server: string
  /** `global`, or the region. */
  readonly store: string
  /** How many lines its server has written; 0 if it does not say. */
  readonly written: number
  /** Why parts of it were not read. */
  readonly unread: readonly string[]
  /** Why it may lack the newest records; empty if it has them. */
  readonly behind: string
}

export interface LogsRead {
  /** Also those without a line. */
  readonly logs: readonly LogRead[]
  /** Addresses of the servers that gave no answer, or only a part of it. */
  readonly silent: readonly string[]
}

export type LineTaker = (server: string, store: string, line: string) => void

/** Reads the audit logs of every region server. */
export async function readLogs(
  context: CommandContext,
  connection: Connection,
  fromMs: number,
  take: LineTaker,
): Promise<LogsRead> {
  const { regions } = connection.client.router.map.global
  if (regions.size === 0)
    throw new MeridianError('UNAVAILABLE', `the regions are not known: no map arrived from ${connection.place.label}`)
  const read = await Promise.all(
    [...regions.values()].flatMap(({ region, servers }) =>
      servers.map((address) => readServer(context, connection, { address, region, fromMs }, take)),
    ),
  )
  return { logs: read.flatMap(({ logs }) => logs), silent: read.flatMap(({ silent }) => silent).toSorted() }
}

async function readServer(
  { options, signal }: CommandContext,
  { client }: Connection,
  { address, region, fromMs }: { readonly address: string; readonly region: string; readonly fromMs: number },
  take: LineTaker,
): Promise<LogsRead> {
  const enough = AbortSignal.any([signal, AbortSignal.timeout(options.timeoutMs)])
  const logs: Omit<LogRead, 'server'>[] = []
  let name = ''
  let hasFailed = false
  for (const regional of [false, true]) {
    const store = regional ? regionalLogName(region) : GLOBAL
    const request = { regional, sinceWallMs: BigInt(Math.max(0, Math.floor(fromMs))) }
    let log: Omit<LogRead, 'server'> = { store, written: 0, unread: [], behind: '' }
    try {
      for await (const answer of client.processes.audit(address, request, enough)) {
        name = answer.server
        for (const line of answer.lines) take(name, store, line)
        const unread = answer.unreadable.map((problem) => `cannot read ${problem}`)
        log = { store, written: Number(answer.writtenLines), unread, behind: answer.behind }
      }
    } catch (error) {
      signal.throwIfAborted()
      if (!enough.aborted && !OF_ONE_SERVER.some((code) => isMeridianError(error, code))) throw error
      hasFailed = true
      const why = enough.aborted ? 'the time was over; try a longer --timeout' : messageOf(error)
      log = { ...log, unread: [`not read to its end: ${why}`] }
    }
    logs.push(log)
  }
  return { logs: name === '' ? [] : logs.map((log) => ({ server: name, ...log })), silent: hasFailed ? [address] : [] }
}

/** What the servers that answered could not deliver. One that is behind counts only if no other has the newest records. */
export function unreadParts(logs: readonly LogRead[]): AuditFinding[] {
  const current = new Set(logs.filter(({ behind }) => behind === '').map(({ store }) => store))
  return logs.flatMap(({ server, store, unread, behind }) =>
    [...unread, ...(current.has(store) ? [] : [`may lack the newest records: ${behind}`])].map((says) => ({
      server,
      store,
      says,
    })),
  )
}

export interface ReadRecords {
  readonly entries: AuditEntries
  readonly silent: readonly string[]
  readonly unread: readonly AuditFinding[]
  readonly gaps: readonly AuditGap[]
  /** Lines that are no record. */
  readonly damaged: number
}

/** The records of all servers. Tells the user what may be missing. */
export async function readRecords(
  context: CommandContext,
  connection: Connection,
  fromMs: number,
): Promise<ReadRecords> {
  const entries = new AuditEntries()
  let damaged = 0
  const read = await readLogs(context, connection, fromMs, (_, store, line) => {
    if (!entries.add(store, line)) damaged += 1
  })
  if (damaged > 0) context.terminal.note(`${damaged} lines cannot be read; see: meridian audit verify`)
  const gaps = entries.gaps(fromMs)
  for (const gap of gaps) context.terminal.note(gapText(gap))
  tellUnread(context, read)
  return { entries, silent: read.silent, unread: unreadParts(read.logs), gaps, damaged }
}

/** Says what was not read, and sets the exit code if there is any. */
export function tellUnread(context: CommandContext, { logs, silent }: LogsRead): void {
  const notes = unreadParts(logs).map(logText)
  if (silent.length > 0) notes.push(`no answer from ${silent.join(', ')}: records may be missing`)
  for (const note of notes) context.terminal.note(note)
  if (notes.length > 0) context.exitWith(EXIT_CODES.findings)
}
