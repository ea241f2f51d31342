import { readFile, stat } from 'node:fs/promises'
import { join } from 'node:path'
import { parseHistory } from '@meridian/history'
import type { EventKind, HistoryEvent } from '@meridian/history'
import { z } from 'zod'
import { MeridianError, messageOf } from '@meridian/topology'
import { STEPS, STEPS_MAX } from '../file/drill-file.ts'
import { comparedReport } from './compare-drills.ts'
import type { ComparedReport } from './compare-drills.ts'
import { HISTORY_FILE, REPORT_FILES, RESULT_FORMAT, RESULT_VERSION } from './drill-result.ts'
import type { DrillResult } from './drill-result.ts'
import { judgeDrill } from './judge-drill.ts'

/** One string holds little more. */
const FILE_MIB_MAX = 500

const text = z.string()
const texts = z.array(text)
const time = z.number().min(0).max(1e19)
const figure = z.number().nullable()
const sent = { client: text, t0: time, status: z.enum(['ok', 'failed', 'unknown']) }
const limit = z.number().optional()
const textsNamed = (...names: readonly string[]) => Object.fromEntries(names.map((name) => [name, text]))
const outcome = z.object({
  ...textsNamed('tenant', 'state', 'owner', 'why', 'brokenRule'),
  pauseMs: figure,
  lostTransactions: figure,
})

/** What the measures rely on. A checker that cannot read its events makes its claim unknown. */
const SHAPES: Partial<Record<EventKind, z.ZodType>> = {
  write: z.object({ ...sent, key: text }),
  txn: z.object({ ...sent, tenant: text, id: text, code: text.optional() }),
  sql: z.object({ ...textsNamed('operation', 'region', 'range', 'id', 'code'), t0: time, status: sent.status }),
  'sql.workload': z.object({ regions: texts }),
  'drill.begin': z.object({
    ...textsNamed('id', 'region', 'cluster', 'requester', 'reason'),
    startedAt: z.iso.datetime(),
    setting: z.enum(['lab', 'deployment']),
    regions: texts,
    command: texts,
    versions: z.record(text, text),
    seed: z.number(),
    witnessed: z.boolean(),
    drill: z.object({
      name: text,
      description: text,
      workload: z.object({ kind: text, rate: z.number() }),
      objectives: z.object({ lostWrites: z.union([z.literal(['declared', 'accepted']), z.number()]) }).catchall(limit),
      steps: z.array(z.object({ name: z.enum(Object.keys(STEPS)) })).max(STEPS_MAX),
    }),
  }),
  'drill.workload': z.object({
    keyspace: text,
    ranges: z.array(z.object({ prefix: text, owner: text })),
    clients: z.array(z.object({ name: text, region: text })),
  }),
  'drill.predicted': z.object({ unavailableMs: figure, lagWrites: figure, lagMs: figure }),
  'drill.step': z.object({ number: z.int(), says: text, phase: z.enum(['begin', 'end', 'failed']) }),
  'drill.fault': z.object({
    fault: text,
    says: text,
    t0: time,
    on: time,
    region: text,
    whole: z.boolean(),
    hit: texts,
    note: text,
    lag: z.object({ writes: figure, ms: figure }).optional(),
    proof: text.optional(),
    accepted: z.object({ ranges: texts, since: time }).optional(),
  }),
  'drill.seen': z.object({
    what: z.enum(['owner', 'leader', 'global-leader', 'region', 'operation', 'health']),
    subject: text,
    from: text,
    to: text,
  }),
  'drill.commit': z.object({ t0: time, ok: z.boolean() }),
  'drill.program': z.object({ role: text, region: text, t0: time, outcome: text, how: text, output: text }),
  'drill.outage': z.object({
    report: z
      .object({
        ...textsNamed('keyspace', 'region', 'cause', 'lostUnknown'),
        sinceWallMs: z.number().min(0).max(1e15),
        lostTransactions: figure,
        longestPauseMs: figure,
        gaps: texts,
        home: outcome.nullable(),
        tenants: z.array(outcome),
      })
      .nullable(),
  }),
  'drill.moves': z.object({
    keyspace: text,
    ranges: z.int(),
    longestFreezeMs: figure,
    tenants: z.array(z.object({ tenant: text, freezeMs: figure })),
    gaps: texts,
  }),
  'drill.end': z.object({ outcome: z.enum(['completed', 'failed', 'stopped']), why: text }),
}

const refusal = (file: string, why: string): MeridianError => new MeridianError('INVALID_ARGUMENT', `${file}: ${why}`)

const complaintOf = ({ issues: [issue] }: z.ZodError): string => `${issue?.path.join('.')}: ${issue?.message}`

/**
 * Judges a history, or the one in a drill's folder.
 *
 * @throws MeridianError INVALID_ARGUMENT if it is missing, too large, damaged or no history of a drill
 */
export async function judgeFile(path: string): Promise<DrillResult> {
  const { file, content } = await read(path, [HISTORY_FILE])
  if (isReport(content)) throw refusal(file, `this is a report; name the ${HISTORY_FILE} beside it`)
  return judgeText(file, content)
}

/** As `judgeFile`, but a report.json serves too. */
export async function readReport(path: string): Promise<ComparedReport> {
  const { file, content } = await read(path, [HISTORY_FILE, REPORT_FILES.json])
  if (!isReport(content)) return judgeText(file, content)
  const report = jsonOf(content)
  if (report === undefined)
    throw refusal(file, 'the report is not JSON; meridian drill judge --out DIR writes it again')
  const { version } = z.object({ version: z.number() }).safeParse(report).data ?? {}
  if (version !== undefined && version > RESULT_VERSION)
    throw refusal(file, `the report has version ${version}; compare it with a newer meridian`)
  const parsed = comparedReport.safeParse(report)
  if (!parsed.success) throw refusal(file, `the report is damaged: ${complaintOf(parsed.error)}`)
  return parsed.data
}

const isReport = (content: string): boolean => content.slice(0, 200).includes(`"${RESULT_FORMAT}"`)

/** @param names what is read in a folder: the first that exists */
async function read(path: string, names: readonly string[]): Promise<{ file: string; content: string }> {
  const statOf = async (file: string) =>
    stat(file).catch((error: NodeJS.ErrnoException) => {
      if (error.code !== 'ENOENT') throw refusal(file, `cannot be read (${messageOf(error)})`)
    })
  const isFolder = (await statOf(path))?.isDirectory() === true
  for (const file of isFolder ? names.map((name) => join(path, name)) : [path]) {
    const found = await statOf(file)
    if (found === undefined) continue
    if (!found.isFile()) throw refusal(file, 'this is not a regular file')
    if (found.size > FILE_MIB_MAX * 2 ** 20)
      throw refusal(file, `it is larger than ${FILE_MIB_MAX} MiB; run a shorter drill, or one with a lower rate`)
    const content = await readFile(file, 'utf8').catch((error: unknown) => {
      throw refusal(file, `cannot be read (${messageOf(error)})`)
    })
    return { file, content }
  }
  const lacks = isFolder ? `has no ${names.join(' and no ')}` : 'does not exist'
  throw new MeridianError('INVALID_ARGUMENT', `${path} ${lacks}; name the folder that meridian drill run printed`)
}

function judgeText(file: string, content: string): DrillResult {
  let history: HistoryEvent[]
  try {
    // A runner that is killed may leave half a line.
    const lastLine = content.lastIndexOf('\n') + 1
    history = parseHistory(jsonOf(content.slice(lastLine)) === undefined ? content.slice(0, lastLine) : content)
  } catch (error) {
    throw refusal(file, `this is no history of a drill, or it is damaged: ${messageOf(error)}`)
  }
  for (const [at, event] of history.entries()) {
    const error = time.safeParse(event.t).success ? SHAPES[event.kind]?.safeParse(event).error : null
    if (error !== undefined)
      throw refusal(
        file,
        `event ${at + 1} (${event.kind}) is damaged: ${error === null ? 't is no time' : complaintOf(error)}`,
      )
  }
  try {
    return judgeDrill(history)
  } catch (error) {
    throw refusal(file, `cannot be judged: ${messageOf(error)}`)
  }
}

/** Undefined if it is not JSON. */
function jsonOf(content: string): unknown {
  try {
    return JSON.parse(content)
  } catch {
    return undefined
  }
}
