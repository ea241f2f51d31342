import { statedPolicy } from '@meridian/topology'
import { rangeSample } from '@meridian/topology/testing'
import { expect, it } from 'vitest'
import { lossObjection } from './loss-objection.ts'
import type { StandbyFacts } from './takeover-plan.ts'

const COPIES: Readonly<Record<string, Omit<StandbyFacts, 'hasPage'>>> = {
  inStep: { isInStep: true, synchronous: true, lagMs: 0, lossMsMax: 130_000 },
  outOfStep: { outOfStep: 'may lack writes', lagMs: 0, lossMsMax: 10_000 },
  near: { lagMs: 1000, lossMsMax: 30_000 },
  far: { lagMs: 22_000, lossMsMax: 32_000 },
  unknown: {},
}

it.each<[Parameters<typeof statedPolicy>[0], number, string]>([
  [{}, 8, ''],
  [{ failover: 'auto' }, 8, 'inStep'],
  [{ maxLag: 30_000 }, 8, 'inStep near'],
  [{ maxLag: 'any' }, 8, 'inStep near far unknown'],
  [{ failover: 'auto' }, 7, 'inStep near far unknown'],
  [{ maxLag: 30_000 }, 7, 'inStep near far'],
])('under %j at cluster version %i, these standbys take over by themselves: %s', (stated, version, allowed) => {
  const range = { ...rangeSample(1), anyLag: false, ...statedPolicy(stated) }
  const may = Object.entries(COPIES).filter(([, facts]) => !lossObjection(range, { hasPage: true, ...facts }, version))
  expect(may.map(([name]) => name).join(' ')).toBe(allowed)
})
