import { SnapshotHash } from '@meridian/feed'
import type { FeedSignatures, Snapshot } from '@meridian/feed'
import type { Clock } from '@meridian/loop'
import { fromWirePosition, toWirePosition, toWireRecord } from '@meridian/protocol'
import type { GetSnapshotResponse, MapServiceDefinition, WireRecord } from '@meridian/protocol'
import type { HandlersOf } from '@meridian/rpc'
import { GLOBAL_STREAM, MeridianError, parseStreamId } from '@meridian/topology'
import type { StreamId } from '@meridian/topology'
import type { FollowerRegistry } from './follower-registry.ts'

/** Bytes of records in one chunk of a snapshot. */
const CHUNK_BYTES = 512 * 1024
/** Most streams in one report. */
const STREAMS_MAX = 64
const NAME_CHARS_MAX = 64

export interface MapParts {
  readonly clock: Clock
  readonly followers: Pick<FollowerRegistry, 'report' | 'ended'>
  /** Undefined for a stream this server does not hold. */
  readonly snapshot: (stream: StreamId) => Snapshot | undefined
  /** Undefined in a world without TLS. */
  readonly signatures: FeedSignatures | undefined
}

export function mapHandlers(parts: () => MapParts): HandlersOf<typeof MapServiceDefinition> {
  return {
    getSnapshot: async function* ({ stream }) {
      const snapshot = parts().snapshot(parseStreamId(stream))
      if (snapshot === undefined)
        throw new MeridianError('UNAVAILABLE', `this server does not have stream ${stream} yet`)
      const position = toWirePosition(snapshot.position)
      let records: WireRecord[] = []
      let bytes = 0
      const { signatures } = parts()
      const hash = new SnapshotHash()
      for (const [key, value] of snapshot.records) {
        records.push(toWireRecord(key, value))
        if (signatures !== undefined) hash.add(key, value)
        bytes += key.length + value.length
        if (bytes < CHUNK_BYTES) continue
        yield { position, records, digest: '', signed: undefined } satisfies GetSnapshotResponse
        records = []
        bytes = 0
      }
      const signed = signatures?.signSnapshot(snapshot.stream, hash.end(snapshot.position))
      // The digest comes last, so that a receiver can recognise an incomplete stream.
      yield { position, records, digest: snapshot.digest, signed }
    },

    reportPositions: ({ follower: name, life, positions, ended }) => {
      const { followers, clock } = parts()
      if (name.length > NAME_CHARS_MAX || life.length > NAME_CHARS_MAX || positions.length > STREAMS_MAX) {
        throw new MeridianError('REQUEST_TOO_LARGE', 'the report is too long')
      }
      if (ended) followers.ended({ name, life })
      else {
        const reported = new Map(positions.map((each) => [parseStreamId(each.stream), fromWirePosition(each.position)]))
        const ageMs = positions.find(({ stream }) => stream === GLOBAL_STREAM)?.ageMs
        const age = ageMs === undefined ? undefined : Number(ageMs)
        followers.report({ name, life, positions: reported, ageMs: age }, clock.nowMs())
      }
      return Promise.resolve({})
    },
  }
}
