import { eventsOf, parseToken } from '@meridian/history'
import type { EventOf, HistoryEvent } from '@meridian/history'
import {
  checkDeclaredRows,
  checkerNamed,
  DeclaredLosses,
  FinalState,
  nameOf,
  nameOfRequest,
} from '@meridian/history/checkers'
import { DECLARED, NO_LOSS, wasTakenOver } from './workload-claim.ts'
import type { Judgement, WorkloadClaim } from './workload-claim.ts'

type History = readonly HistoryEvent[]
type Write = EventOf<'write'>

/** Of the workloads that write keys and values. */
export function keyClaims(history: History): Judgement {
  const writes = eventsOf(history, 'write')
  const reports = eventsOf(history, 'quarantine.report')
  const listed = new DeclaredLosses(history)
  const isDeclared = ({ session, sequence, index, status }: Write): boolean =>
    status === 'ok' && listed.has({ name: nameOfRequest({ client: session, cseq: sequence }), idx: BigInt(index) })
  const state = new FinalState(history)
  const lost = writes.flatMap((event) => {
    if (event.status !== 'ok' || !state.complete(event.keyspace)) return []
    const [row, declared] = [state.row(event), isDeclared(event)]
    // A later write to a shared register is no loss.
    const isLost =
      row?.value !== event.value && (declared || row === undefined || BigInt(row.index) < BigInt(event.index))
    return isLost ? [{ event, key: event.key, declared }] : []
  })
  const reads = keptReads(history, isDeclared)
  const read = new Set(reads.flatMap((event) => (event.kind === 'req.inv' ? [event.key] : [])))
  const final = [...eventsOf(history, 'row'), ...eventsOf(history, 'scan')]
  // Which shard had a key at what time is only known to the stores. So indexes are compared within one key.
  const events = [...writes.map((write) => ({ ...write, shard: write.key })), ...reports, ...final]
  const inOneShard = (): History => [...[...writes, ...reports].map((event) => ({ ...event, shard: '' })), ...final]
  // The user's program tells none.
  const hasIndexes = writes.some(({ token }) => token !== '')
  const search = checker('registers-search')
  const claims: WorkloadClaim[] = [
    { ...checker('no-loss'), says: NO_LOSS, excused: true },
    {
      name: 'declared',
      says: DECLARED,
      check: () => checkDeclaredRows(inOneShard()),
      applies: () => lost.length > 0 || wasTakenOver(history),
      excused: true,
    },
    { ...checker('failed'), applies: () => writes.some(({ status }) => status === 'failed') },
    ...(hasIndexes ? [{ ...checker('at-most-once'), applies: () => writes.some(({ duplicate }) => duplicate) }] : []),
    {
      ...search,
      check: () => search.check([...writes.filter((write) => read.has(nameOf(write)) && !isDeclared(write)), ...reads]),
      applies: () => reads.length > 0 || hasIndexes,
      excused: true,
    },
  ]
  const unread = writes.filter(({ status, keyspace }) => status === 'ok' && !state.complete(keyspace)).length
  return { events, claims, lost, unread, isListed: reports.length > 0 }
}

function checker(name: string): WorkloadClaim {
  const { says, check } = checkerNamed(name)
  return { name, says, check }
}

/** An unknown one is the oldest. */
const generationOf = ({ token }: { readonly token: string }): bigint =>
  token === '' ? 0n : parseToken(token).generation

/**
 * The events of the answered reads, without those that saw a write which a takeover may have discarded. That is a declared
 * loss, or a write that was still running: its client sends it again to the new owner, so the quarantine does not list it.
 */
function keptReads(history: History, isDeclared: (write: Write) => boolean): History {
  const calls = new Map(eventsOf(history, 'req.inv').map((call) => [nameOfRequest(call), call]))
  const keys = new Set(calls.values().map(({ key }) => key))
  const writesOf = Map.groupBy(
    eventsOf(history, 'write').filter((write) => keys.has(nameOf(write))),
    nameOf,
  )
  const reads = eventsOf(history, 'req.ok').flatMap((answer) => {
    const call = calls.get(nameOfRequest(answer))
    return call === undefined ? [] : [{ call, answer }]
  })
  return [...Map.groupBy(reads, ({ call }) => call.key)].flatMap(([key, own]) => {
    const writes = writesOf.get(key) ?? []
    // The user's program may be stopped before it reports a write.
    if (writes.length === 0 && own.every(({ answer }) => answer.token === '')) return []
    const generations = [...writes, ...own.map(({ answer }) => answer)].map(generationOf)
    const newest = generations.reduce((a, b) => (a < b ? b : a))
    const isDiscarded = (answer: EventOf<'req.ok'>, write: Write): boolean =>
      isDeclared(write)
        ? generationOf(answer) <= generationOf(write)
        : (answer.token === '' || generationOf(answer) < newest) && (write.status === 'unknown' || write.t > answer.t)
    return own
      .filter(
        ({ answer }) =>
          !writes.some(
            (write) => write.status !== 'failed' && write.value === answer.value && isDiscarded(answer, write),
          ),
      )
      .flatMap(({ call, answer }) => [call, answer])
  })
}
