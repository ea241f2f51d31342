import { globalHandlers } from '@meridian/global'
import type { GlobalParts } from '@meridian/global'
import { openOperationRig } from '@meridian/global/testing'
import { silentLogger } from '@meridian/loop'
import { OperationServiceDefinition, RegionServiceDefinition } from '@meridian/protocol'
import { implement, serve } from '@meridian/rpc'
import { expect, test } from 'vitest'
import { run } from '../../support/run-command.ts'

// Runs the command against the handlers of a region server, over a store in memory. No server is elected, so an
// evacuation runs until it is aborted.

async function startServer() {
  await using stack = new AsyncDisposableStack()
  const rig = stack.use(await openOperationRig())
  await rig.cities('FR')
  // The services below need no other parts.
  const { region, operation } = globalHandlers(() => rig.parts() as GlobalParts)
  const log = silentLogger
  const services = [
    implement(OperationServiceDefinition, operation),
    implement(RegionServiceDefinition, { ...region, listRegions: () => Promise.resolve({ regions: [] }) }),
  ]
  const server = stack.use(await serve({ listen: '127.0.0.1:0', log, services }))
  const owned = stack.move()
  return { address: server.address, [Symbol.asyncDispose]: () => owned.disposeAsync() }
}

test('an evacuation continues after Ctrl-C, a second command follows it, and an abort ends it for both', async () => {
  await using server = await startServer()
  const interrupted = await run(server.address, 'region evacuate us --reason upgrade', (text, interrupt) => {
    if (text.includes('us is drained')) interrupt()
  })
  const id = /^operation (\S+)$/m.exec(interrupted.stderr)?.[1] ?? ''
  expect(id).toMatch(/^evacuate:us:/)
  expect(interrupted.exit).toBe(130)
  expect(interrupted.stderr).toContain(
    `it goes on; watch it: meridian ops show ${id} --watch; abort it: meridian ops abort ${id}`,
  )

  const { operations } = JSON.parse((await run(server.address, 'ops list --json')).stdout)
  expect(operations).toMatchObject([{ operation: id, kind: 'evacuate', phase: 'running', reason: 'upgrade', left: 2 }])
  expect((await run(server.address, 'region return us')).stderr).toContain(`abort it: meridian ops abort ${id}`)

  let aborted: Promise<unknown> | undefined
  const joined = await run(server.address, 'region evacuate us', (text) => {
    if (text.includes('joined')) aborted = run(server.address, `ops abort ${id} --reason enough`)
  })
  expect(joined).toMatchObject({
    exit: 4,
    stderr: expect.stringContaining(`TRANSFER_ENDED: ${id} was aborted: enough`),
  })
  expect(await aborted).toMatchObject({ exit: 0, stdout: expect.stringMatching(/phase +aborted/) })
})
