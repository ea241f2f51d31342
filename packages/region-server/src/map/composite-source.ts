import type { Snapshot, SnapshotSource } from '@meridian/feed'
import { GLOBAL_STREAM } from '@meridian/topology'
import type { StreamId } from '@meridian/topology'

/** Serves own streams from this server's mirrors, and streams of other regions from their servers. */
export function compositeSource(
  own: (stream: StreamId) => Snapshot | undefined,
  elsewhere: SnapshotSource,
): SnapshotSource {
  return {
    fetch: async (stream, signal) => {
      const snapshot = own(stream)
      if (snapshot === undefined) return await elsewhere.fetch(stream, signal)
      // On a busy server, the check of a large region would take longer than a fetch may. That of G also decodes the ranges in parts.
      return { ...snapshot, isChecked: stream !== GLOBAL_STREAM }
    },
  }
}
