import { setTimeout as delay } from 'node:timers/promises'
import { SlotWriter } from '@meridian/drill/workload/slot-writer'
import { valueMark } from '@meridian/history'
import { aborted, systemClock } from '@meridian/loop'
import { isMeridianError, keyOfText } from '@meridian/topology'
import { runRegionClient } from './region-client.ts'
import type { RegionClient } from './region-client.ts'

/** Timeout of one request. Short, so that requests continue while a region is cut off. */
const TIMEOUT_MS = 2000
const WRITE_PAUSE_MS = 400
const READ_PAUSE_MS = 400

// Writes new keys to each range, and reads the key that was written first, until it is stopped.
await runRegionClient(async (own) => {
  await Promise.all(own.options.prefixes.flatMap((prefix) => [writeTo(own, prefix), readFrom(own, prefix)]))
})

async function writeTo({ options, client, keyspace, signal }: RegionClient, prefix: string): Promise<void> {
  const writer = new SlotWriter({
    client,
    keyspace,
    slots: 1,
    keyOf: (_, number) => keyOfText(`${prefix}/${options.region}/${number}`),
    textOf: (number) => `${options.region} ${number}`,
    timeoutMs: () => TIMEOUT_MS,
    writesPerS: 1000 / (options.writePauseMs ?? WRITE_PAUSE_MS),
    // The hosts share one machine. More writes would only slow down the recovery that is measured.
    outstandingMax: 1,
    clock: systemClock,
    // A stop waits for the outcome of the last write.
    signal: new AbortController().signal,
  })
  writer.start()
  await aborted(signal)
  await writer.stop()
}

async function readFrom({ client, recorder, keyspace, signal }: RegionClient, prefix: string): Promise<void> {
  const first = `${prefix}/first`
  while (!signal.aborted) {
    try {
      const row = await client.get(keyspace, keyOfText(first), { timeoutMs: TIMEOUT_MS })
      const found = row === undefined ? '' : valueMark(row.value)
      recorder.record({ kind: 'sample', key: first, expected: valueMark(Buffer.from(first)), found })
    } catch (error) {
      // A missing answer is not a wrong answer.
      if (!isMeridianError(error)) throw error
    }
    await delay(READ_PAUSE_MS)
  }
}
