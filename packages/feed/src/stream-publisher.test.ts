import { silentLogger } from '@meridian/loop'
import { ManualClock } from '@meridian/loop/testing'
import { GLOBAL_STREAM } from '@meridian/topology'
import { expect, it } from 'vitest'
import { StreamHistory } from '../test/conformance/stream-history.ts'
import { MemoryBus } from './memory/memory-bus.ts'
import { StreamPublisher } from './stream-publisher.ts'

it('a later beacon takes its stamp when that is prepared', async () => {
  const [clock, history] = [new ManualClock(), new StreamHistory(GLOBAL_STREAM)]
  const steps: string[] = []
  await using publisher = new StreamPublisher({
    stream: history.stream,
    incarnation: history.head.incarnation,
    bus: new MemoryBus(),
    clock,
    stamp: () => String(steps.push('stamp')),
    prepareStamp: () => clock.sleep(10).then(() => void steps.push('prepared')),
    publisher: 'publisher',
    log: silentLogger,
  })
  publisher.start(history.snapshotAt())
  await clock.advance(1500)
  expect(steps).toEqual(['stamp', 'prepared', 'stamp'])
})
