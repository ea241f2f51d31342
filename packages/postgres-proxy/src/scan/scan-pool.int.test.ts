import { Worker } from 'node:worker_threads'
import { expect, onTestFinished, test, vi } from 'vitest'
import { keyNamesOf } from '../login/key-names.ts'
import { NEVER } from '../testing/raw-client.ts'
import { ScanPool } from './scan-pool.ts'
import type { ScanContext, ScanRequest } from './scan.ts'

const CONTEXT: ScanContext = {
  catalogJson: JSON.stringify({ listed: [], relations: [], routines: [], builtIn: [], everywhere: [] }),
  keyNames: keyNamesOf(undefined),
  keyFunctions: undefined,
  localTables: new Set(),
  encoding: 'UTF8',
  hasStandardStrings: true,
}

test('large texts that do not fold are parsed one at a time, and their workers end', async () => {
  const [events, parsers]: [string[], Worker[]] = [[], []]
  const post = Reflect.get(Worker.prototype, 'postMessage')
  using _spy = vi.spyOn(Worker.prototype, 'postMessage').mockImplementation(function (
    this: Worker,
    request: ScanRequest,
  ) {
    if (request.shapeCharsMax === undefined) {
      events.push('begins')
      parsers.push(this.once('message', () => events.push('ends')))
    }
    post.call(this, request)
  })
  const pool = new ScanPool(0)
  onTestFinished(() => pool.close())
  const scans = await Promise.all(
    ['a', 'b'].map((name) => pool.scan(`select ${`${name.repeat(60)},`.repeat(3_000)} 1`, CONTEXT, NEVER)),
  )
  expect(scans.map(({ analyzed }) => analyzed?.analysis.reach)).toEqual(['none', 'none'])
  expect(events).toEqual(['begins', 'ends', 'begins', 'ends'])
  expect(parsers.map(({ threadId }) => threadId)).toEqual([-1, -1])
})
