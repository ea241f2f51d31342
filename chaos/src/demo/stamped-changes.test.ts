import { globalHandlers } from '@meridian/global'
import type { GlobalParts } from '@meridian/global'
import { openOperationRig } from '@meridian/global/testing'
import { hostClock, Recorder } from '@meridian/history'
import { claimsOn } from '@meridian/history/checkers'
import { silentLogger as log, systemClock as clock } from '@meridian/loop'
import { OwnershipServiceDefinition } from '@meridian/protocol'
import { implement, serve } from '@meridian/rpc'
import { operationId } from '@meridian/topology'
import { expect, it, onTestFinished, vi } from 'vitest'
import { recordStampedChanges } from './stamped-changes.ts'

it.each([
  { merges: true, verdict: 'valid' },
  { merges: false, verdict: 'invalid' },
])('the claim causality is $verdict for a server that merges stamps: $merges', async ({ merges, verdict }) => {
  await using rig = await openOperationRig()
  // The wall clock stands still, so the result does not depend on how fast this machine is.
  const wallMs = rig.hlc.now().wallMs
  const stopped = vi.spyOn(Date, 'now').mockReturnValue(wallMs)
  onTestFinished(() => stopped.mockRestore())
  const { hlc } = rig
  const { ownership } = globalHandlers(() => rig.parts() as GlobalParts)
  const services = [
    implement(OwnershipServiceDefinition, { ...ownership, mergeShards: () => Promise.reject(new Error('not asked')) }),
  ]
  await using server = await serve({ listen: '127.0.0.1:0', log, services, ...(merges && { hlc }) })
  await using recorder = new Recorder(hostClock)
  let count = 0
  const context = {
    recorder,
    clock,
    signal: new AbortController().signal,
    operation: () => operationId(`op-${(count += 1)}`),
  }
  await recordStampedChanges(context, [{ region: 'us', servers: [server.address], dialling: {} }], 250)
  const claim = claimsOn('cities').find(({ name }) => name === 'causality')
  expect(claim?.check(recorder.events)).toMatchObject({ verdict, counts: { edges: 2 } })
})
