import { AuditVerifier, counted, isMeridianError, MeridianError, messageOf } from '@meridian/topology'
import type { AuditFinding } from '@meridian/topology'
import { joinedRoots, verdictOf } from './check.ts'
import type { KeptLogs, AuditResult } from './check.ts'
import type { LogRead, LogsRead } from './logs.ts'
import type { ExportPlace } from './export-place.ts'

const SUFFIX = '.jsonl'
const ROOTS = 'ca.crt'
const MANIFEST = 'export.json'
const NEWLINE = 0x0a

/** What an export has, and what it lacked from the start. Exports of 0.3.0 have none. */
interface Manifest extends LogsRead {
  readonly logs: readonly (LogRead & { readonly lines: number })[]
}

type Log = Pick<LogRead, 'server' | 'store'>

/** The limits for the files of an export that is checked. Each is read whole. */
const BYTES_MAX = { log: 2048 * 1024 * 1024, other: 16 * 1024 * 1024 }

/** A server tells its name itself, so that must not lead to another folder. */
const fileOf = ({ server, store }: Log): string => `${server.replaceAll(/[/\\]/g, '_')}.${store}${SUFFIX}`

function logOf(file: string): Log {
  const name = file.slice(0, -SUFFIX.length)
  const dot = name.lastIndexOf('.')
  return { server: name.slice(0, Math.max(0, dot)), store: name.slice(dot + 1) }
}

export const hasLogs = async (place: ExportPlace): Promise<boolean> =>
  (await place.list()).some((name) => name.endsWith(SUFFIX))

/**
 * @returns the logs, which the place lists afterwards
 * @throws MeridianError if a file was not stored
 */
export async function writeExport(
  place: ExportPlace,
  { logs, silent }: KeptLogs,
  roots: Uint8Array | undefined,
): Promise<{ readonly file: string; readonly lines: number }[]> {
  if (logs.length === 0) return []
  const incomplete = `the export to ${place.name} is incomplete`
  const names: string[] = []
  const put = async (file: string, content: Uint8Array): Promise<void> => {
    await place.put(file, content).catch((cause: unknown) => {
      const code = isMeridianError(cause) ? cause.code : 'CONFIG_INVALID'
      throw new MeridianError(code, `${incomplete}: ${file} was not stored: ${messageOf(cause)}`, { cause })
    })
    names.push(file)
  }
  // It comes first, so that an interrupted export does not verify.
  const manifest: Manifest = { logs: logs.map((log) => ({ ...log, lines: log.lines.length })), silent }
  await put(MANIFEST, Buffer.from(`${JSON.stringify(manifest)}\n`))
  if (roots !== undefined) await put(ROOTS, roots)
  for (const log of logs) await put(fileOf(log), Buffer.concat(log.lines.map((line) => Buffer.from(`${line}\n`))))
  const listed = new Set(await place.list())
  const lost = names.filter((name) => !listed.has(name))
  if (lost.length > 0)
    throw new MeridianError(
      'UNAVAILABLE',
      `${incomplete}: it accepted ${lost.join(', ')}, but does not list them; check the bucket and the endpoint`,
    )
  return logs.map((log) => ({ file: fileOf(log), lines: log.lines.length }))
}

/** Checks the logs of an export. A file that cannot be read does not keep the others from being checked. */
export async function checkExport(place: ExportPlace, roots: readonly Uint8Array[]): Promise<AuditResult> {
  const names = (await place.list()).toSorted()
  const files = names.filter((name) => name.endsWith(SUFFIX) && !name.includes('/'))
  if (files.length === 0)
    throw new MeridianError('INVALID_ARGUMENT', `${place.name} has no logs of: meridian audit export`)
  const findings: AuditFinding[] = []
  const unchecked: AuditFinding[] = []
  /** Undefined if the file is not there, or cannot be read. */
  const read = async <T>(file: string, about: Log, parse: (content: Buffer) => T): Promise<T | undefined> => {
    if (!names.includes(file)) return undefined
    try {
      const content = await place.get(file, file.endsWith(SUFFIX) ? BYTES_MAX.log : BYTES_MAX.other)
      if (content === undefined) throw new Error('it is gone')
      return parse(content)
    } catch (error) {
      unchecked.push({ ...about, says: `cannot read ${file}: ${messageOf(error)}` })
      return undefined
    }
  }
  const all = { server: 'the export', store: 'all' }
  const manifest = await read(MANIFEST, all, parseManifest)
  const verifier = new AuditVerifier(joinedRoots([await read(ROOTS, all, (pem) => pem), ...roots]))
  for (const file of files) {
    const log = logOf(file)
    const copy = verifier.copy(log.server, log.store)
    const lines = await read(file, log, linesOf)
    copy.isPartial = lines === undefined
    for (const line of lines ?? []) copy.add(line)
  }
  for (const { server, store, lines } of manifest?.logs ?? []) {
    const copy = verifier.copy(server, store)
    const had = `was exported with ${counted(lines, 'line')}`
    if (!files.includes(fileOf(copy))) {
      findings.push({ server, store, says: `${had}, and is missing: it was removed, or the export was interrupted` })
      copy.isPartial = true
    } else if (!copy.isPartial && copy.lines !== lines)
      findings.push({ server, store, says: `${had}, but has ${copy.lines}` })
  }
  const verdict = verdictOf(verifier, manifest)
  return {
    ...verdict,
    findings: [...verdict.findings, ...findings],
    unchecked: [...unchecked, ...verdict.unchecked],
    ...(!names.includes(MANIFEST) && { unlisted: true }),
  }
}

/** Line by line, because a log may be longer than the longest string. */
function* linesOf(content: Buffer): Generator<string> {
  for (let start = 0; start < content.length;) {
    const found = content.indexOf(NEWLINE, start)
    const end = found < 0 ? content.length : found
    yield content.toString('utf8', start, end)
    start = end + 1
  }
}

function parseManifest(content: Buffer): Manifest {
  const manifest = JSON.parse(content.toString()) as Manifest
  const areTexts = (texts: readonly unknown[]): boolean =>
    Array.isArray(texts) && texts.every((text) => typeof text === 'string')
  const isWhole =
    areTexts(manifest.silent) &&
    Array.isArray(manifest.logs) &&
    manifest.logs.every(
      ({ server, store, behind, unread, lines, written }) =>
        areTexts([server, store, behind]) && areTexts(unread) && [lines, written].every(Number.isSafeInteger),
    )
  if (!isWhole) throw new Error('it is not the list of an export')
  return manifest
}
