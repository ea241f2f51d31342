import type { Store } from '@meridian/store'
import { list, MeridianError, RecordCodec, text, TOPOLOGY_KEY } from '@meridian/topology'
import type { Revision } from '@meridian/topology'

/** A list, so that the audit log shows the lines that have changed. */
const codec = new RecordCodec<{ readonly lines: readonly string[] }>('topology', { lines: list(text()) })

export interface Recorded {
  readonly text: string
  /** 0 if there is no record. */
  readonly revision: Revision
}

const topologyText = (value: Uint8Array): string => codec.decode(value).lines.join('\n')

export async function readRecorded(store: Pick<Store, 'get'>, signal: AbortSignal): Promise<Recorded> {
  const stored = await store.get(TOPOLOGY_KEY, { signal })
  return stored === undefined
    ? { text: '', revision: 0n as Revision }
    : { text: topologyText(stored.value), revision: stored.modRevision }
}

export const staleTopology = (): MeridianError =>
  new MeridianError(
    'RANGE_BUSY',
    'the topology record is not the one that this change began with; read it, and try again',
  )

/** @throws MeridianError RANGE_BUSY when another change came first */
export async function writeRecorded(
  store: Pick<Store, 'txn'>,
  before: Recorded,
  next: string,
  signal: AbortSignal,
): Promise<Revision> {
  if (next === before.text) return before.revision
  const { committed, revision } = await store.txn(
    {
      guards: [{ kind: 'mod-revision', key: TOPOLOGY_KEY, equals: before.revision }],
      operations: [{ kind: 'put', key: TOPOLOGY_KEY, value: codec.encode({ lines: next.split('\n') }) }],
    },
    signal,
  )
  if (committed) return revision
  throw staleTopology()
}
