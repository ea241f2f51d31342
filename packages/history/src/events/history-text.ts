import { MeridianError } from '@meridian/topology'
import type { EventKind, HistoryEvent } from './event.ts'
import { SequenceCheck } from './sequence-check.ts'

const STAMP = ['t', 'proc', 'pinc', 'seq', 'kind'] as const

const KINDS: Readonly<Record<EventKind, true>> = {
  write: true,
  attempt: true,
  refused: true,
  resend: true,
  probe: true,
  follow: true,
  count: true,
  sample: true,
  leader: true,
  served: true,
  row: true,
  scan: true,
  commit: true,
  canary: true,
  calibration: true,
  act: true,
  fault: true,
  witness: true,
  put: true,
  'store-row': true,
  undecoded: true,
  'g.commit': true,
  'e.commit': true,
  run: true,
  'proc.start': true,
  'proc.end': true,
  'fault.on': true,
  'fault.off': true,
  'rl.renew': true,
  'rl.ack': true,
  'rl.confirm': true,
  'rl.commit': true,
  'nl.renew': true,
  'nl.ack': true,
  'take.observe': true,
  'take.commit': true,
  surrender: true,
  elect: true,
  'store.led': true,
  'ctl.act': true,
  'req.inv': true,
  'req.refused': true,
  'req.ok': true,
  'req.fail': true,
  'req.info': true,
  'node.check': true,
  'node.serve': true,
  'node.refuse': true,
  'rep.accept': true,
  'rep.refuse': true,
  'rep.seal': true,
  'log.entry': true,
  'log.end': true,
  'disk.log': true,
  'disk.value': true,
  'node.final': true,
  'schema.state': true,
  'schema.gate': true,
  'schema.disk': true,
  'schema.serve': true,
  'schema.final': true,
  'move.prepare': true,
  'move.follow': true,
  'move.freeze': true,
  'move.barrier': true,
  'move.commit': true,
  'move.abort': true,
  'move.thaw': true,
  'move.activate': true,
  'quarantine.report': true,
  'feed.apply': true,
  'route.sample': true,
  'route.offer': true,
  'ledger.claim': true,
  'hlc.stamp': true,
  'hlc.recv': true,
  'hlc.merge': true,
  'hlc.refuse': true,
  'hlc.ceil': true,
  txn: true,
  'txn.stored': true,
  'txn.listed': true,
  'txn.owner': true,
  'txn.direct': true,
  'txn.verified': true,
  sql: true,
  'sql.workload': true,
  'sql.end': true,
  'sql.stored': true,
  'sql.listed': true,
  'sql.residency': true,
  'sql.leftovers': true,
  'sql.claims': true,
  'sql.verified': true,
  'drill.begin': true,
  'drill.workload': true,
  'drill.predicted': true,
  'drill.step': true,
  'drill.fault': true,
  'drill.seen': true,
  'drill.commit': true,
  'drill.program': true,
  'drill.outage': true,
  'drill.moves': true,
  'drill.end': true,
}

export function formatEvent(event: HistoryEvent): string {
  return `${JSON.stringify(event)}\n`
}

/**
 * Reads the recorded history of one or several processes. Most fields are not checked, because recorders wrote them, or people
 * for the tests of the checkers.
 *
 * @throws MeridianError INVALID_ARGUMENT with the line, if it is not JSON, has an unknown kind, or follows a gap in `seq`. After a gap,
 * events are missing, and no verdict is possible
 */
export function parseHistory(text: string): HistoryEvent[] {
  const events: HistoryEvent[] = []
  const numbers = new SequenceCheck()
  for (const [i, line] of text.split('\n').entries()) {
    if (line === '' || line.startsWith('#')) continue
    const event = parseLine(line, i + 1)
    const complaint = numbers.next(event)
    if (complaint !== undefined) throw new MeridianError('INVALID_ARGUMENT', `line ${i + 1}: ${complaint}`)
    events.push(event)
  }
  return events
}

/**
 * Merges the histories of several processes in the order of time. Events of one process keep their order, even if one was
 * recorded late.
 */
export function mergeHistories(logs: readonly (readonly HistoryEvent[])[]): HistoryEvent[] {
  const dated = logs.flatMap((log) => {
    let latest = Number.NEGATIVE_INFINITY
    return log.map((event) => ({ event, at: (latest = Math.max(latest, event.t)) }))
  })
  return dated.toSorted((a, b) => a.at - b.at).map(({ event }) => event)
}

/** Reads one line of a history that is still being written. @throws like `parseHistory`, but without the check for gaps */
export const parseEvent = (line: string): HistoryEvent => parseLine(line, 1)

function parseLine(line: string, number: number): HistoryEvent {
  let parsed: unknown
  try {
    parsed = JSON.parse(line)
  } catch (cause) {
    throw new MeridianError('INVALID_ARGUMENT', `line ${number}: not JSON`, { cause })
  }
  if (typeof parsed !== 'object' || parsed === null || !STAMP.every((field) => Object.hasOwn(parsed, field))) {
    throw new MeridianError('INVALID_ARGUMENT', `line ${number}: an event has ${STAMP.join(', ')}`)
  }
  const kind = 'kind' in parsed ? parsed.kind : undefined
  if (typeof kind !== 'string' || !Object.hasOwn(KINDS, kind)) {
    throw new MeridianError('INVALID_ARGUMENT', `line ${number}: unknown kind ${JSON.stringify(kind)}`)
  }
  // Kind and stamp were checked. The writer is responsible for the other fields.
  return parsed as HistoryEvent
}
