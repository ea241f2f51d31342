import type { Operation } from '@meridian/protocol'
import { EVACUATION_PREFIX, isMeridianError, JOB_PREFIX, JOURNAL_PREFIX, timeOf } from '@meridian/topology'
import type { AuditFields } from '@meridian/topology'
import type { AuditEntry } from '../audit/entries.ts'
import { readRecords } from '../audit/logs.ts'
import type { Connection } from '../../connection/connection.ts'
import type { CommandContext } from '../../program/program.ts'

const PREFIXES = [JOURNAL_PREFIX, EVACUATION_PREFIX, JOB_PREFIX]
const number = (text = ''): number => (/^\d{1,15}$/.test(text) ? Number(text) : 0)

/**
 * Operations by what the audit log says of them, for those that the store has forgotten. It forgets none that runs.
 *
 * @param entries in the order of their stamps
 */
export function pastOperations(entries: readonly AuditEntry[]): readonly Operation[] {
  const found = new Map<
    string,
    { readonly first: AuditEntry; readonly last: AuditEntry; readonly fields: AuditFields }
  >()
  for (const entry of entries) {
    const { operation, changes } = entry.record
    const change = changes.find(({ key }) => PREFIXES.some((prefix) => key.startsWith(prefix)))
    if (operation === undefined || change?.after === undefined) continue
    const known = found.get(operation)
    const fields = { ...known?.fields, ...change.about, ...change.after }
    found.set(operation, { first: known?.first ?? entry, last: entry, fields })
  }
  return [...found].map(([operation, { first, last, fields }]): Operation => {
    const { verb, phase = '', region = '', source, target, subject } = fields
    const { by = '', why = '' } = first.record
    const isOver = phase === 'done' ? 1 : 0
    return {
      operation,
      kind: fields['kind'] ?? verb ?? '',
      phase,
      keyspace: fields['keyspace'] ?? '',
      rangeId: number(fields['rangeId']),
      source: source ?? (verb === 'return' ? '' : region),
      target: target ?? (verb === 'return' ? region : ''),
      generation: BigInt(number(fields['generation'] ?? fields['term'])),
      note: fields['note'] ?? '',
      reason: why,
      startedWallMs: BigInt(timeOf(first.record)),
      updatedWallMs: BigInt(timeOf(last.record)),
      ended: true,
      moved: number(fields['moved'] ?? fields['ranges'] ?? String(isOver)),
      left: number(fields['left'] ?? String(1 - isOver)),
      requester: by,
      ...(subject === undefined ? {} : { subject, moved: 0, left: 0 }),
    }
  })
}

export async function readPastOperations(
  context: CommandContext,
  connection: Connection,
  fromMs: number,
): Promise<readonly Operation[]> {
  const { entries } = await readRecords(context, connection, fromMs)
  return pastOperations(entries.chosen({ sinceMs: fromMs }))
}

/** An operation that the store has forgotten. Undefined if the audit log has none either, or may not be read. */
export async function findPastOperation(
  context: CommandContext,
  connection: Connection,
  wanted: string,
): Promise<Operation | undefined> {
  try {
    return (await readPastOperations(context, connection, 0)).find(({ operation }) => operation === wanted)
  } catch (error) {
    if (isMeridianError(error, 'FORBIDDEN')) return undefined
    throw error
  }
}
