import { spawn } from 'node:child_process'
import { mkdirSync, readFileSync, renameSync, writeFileSync } from 'node:fs'
import { join } from 'node:path'
import { tempDir, waitFor } from '@meridian/testkit'
import { expect, it } from 'vitest'
import { childrenOf, identityOf, isAlive, signalProcess } from './process-identity.ts'
import { loadedSpare } from './spare.ts'
import { lockHolder, lockWorld } from './world-lock.ts'

const source = (file: string): string => JSON.stringify(new URL(file, import.meta.url).href)
const PATIENCE = { timeoutMs: 60_000 }

// Once the file `slow` exists, a new process never finishes loading.
const WORKER = `
import { appendFileSync, existsSync } from 'node:fs'
import { isSpare, waitForPromotion } from ${source('./spare.ts')}
setInterval(() => {}, 1000)
if (existsSync('slow')) await new Promise(() => {})
if (isSpare() && !(await waitForPromotion('worker', '.', new AbortController().signal))) process.exit(0)
process.once('SIGTERM', () => process.exit(0))
appendFileSync('../workers', process.pid + ' ')
`
const SUPERVISOR = `
import { once } from 'node:events'
import { respawnAfterCrash } from ${source('./respawn.ts')}
import { Supervisor } from ${source('./supervisor.ts')}
import { lockWorld } from ${source('./world-lock.ts')}
const stopped = once(process, 'SIGTERM')
using _ = process.argv.includes('--respawn') ? respawnAfterCrash() : undefined
await using lock = await lockWorld('data', ['worker'])
await using supervisor = new Supervisor({ orphans: lock.orphans })
await supervisor.start([{
  name: 'worker', command: process.execPath, args: ['../worker.mjs'], env: lock.mark, cwd: 'data', logFile: 'log',
  ready: async () => true, hasSpare: true,
}])
await stopped
`

async function startMachine(...args: string[]) {
  const folder = await tempDir('survival-')
  const data = join(folder.path, 'data')
  for (const [name, text] of Object.entries({ 'worker.mjs': WORKER, 'supervisor.mjs': SUPERVISOR, workers: '' }))
    writeFileSync(join(folder.path, name), text)
  return {
    data,
    first: spawn(process.execPath, ['supervisor.mjs', ...args], { cwd: folder.path, stdio: 'inherit' }),
    /** The ids of the processes that have begun to work. */
    workers: (): number[] => readFileSync(join(folder.path, 'workers'), 'utf8').match(/\d+/g)?.map(Number) ?? [],
    async [Symbol.asyncDispose](): Promise<void> {
      const holder = await lockHolder(data)
      if (holder !== undefined) signalProcess(holder, 'SIGTERM')
      await waitFor('the end of all processes', () => lockWorld(data), PATIENCE)
      await folder[Symbol.asyncDispose]()
    },
  }
}

it('adopts the process of a killed supervisor, and replaces it by its spare although no new process loads', async () => {
  await using machine = await startMachine('--respawn')
  const { data, first, workers } = machine
  const worker = await waitFor('the worker', () => workers()[0], PATIENCE)
  first.kill('SIGKILL')
  const { next, spare } = await waitFor(
    'the spare of the next supervisor',
    async () => {
      const [holder, loaded] = [await lockHolder(data), await loadedSpare(data)]
      if (holder === undefined || holder === first.pid || loaded === undefined) return undefined
      return childrenOf(holder).includes(loaded) ? { next: holder, spare: loaded } : undefined
    },
    PATIENCE,
  )
  expect([workers(), isAlive(identityOf(worker))]).toEqual([[worker], true])

  writeFileSync(join(data, 'slow'), '')
  process.kill(worker, 'SIGKILL')
  expect(await waitFor('the spare to work', () => workers()[1], PATIENCE)).toBe(spare)
  expect(await loadedSpare(data)).toBeUndefined()

  const all = [next, ...childrenOf(next)].map(identityOf)
  process.kill(next, 'SIGTERM')
  await waitFor('an orderly stop, after which nothing starts again', () => !all.some(isAlive), PATIENCE)
})

it('replaces a process by its spare after a planned stop too', async () => {
  await using machine = await startMachine()
  const { data, workers } = machine
  const spare = await waitFor('the spare', () => loadedSpare(data), PATIENCE)
  process.kill(workers()[0], 'SIGTERM')
  expect(await waitFor('the next worker', () => workers()[1], PATIENCE)).toBe(spare)
})

it('stops a process whose data folder has been replaced, and does not adopt it', async () => {
  await using machine = await startMachine()
  const { data, first, workers } = machine
  const worker = await waitFor('the worker', () => workers()[0], PATIENCE)
  first.kill('SIGKILL')
  await waitFor('the end of the supervisor', () => first.signalCode !== null, PATIENCE)
  renameSync(data, `${data}.old`)
  mkdirSync(data)
  await using lock = await lockWorld(data, ['worker'])
  expect(lock.orphans?.size).toBe(0)
  expect(lock.ended).toContain(worker)
})
