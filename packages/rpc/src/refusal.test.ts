import { ruleOf } from '@meridian/protocol'
import type { Identity } from '@meridian/topology'
import { expect, it } from 'vitest'
import { callRefusal, regionRefusal, senderRefusal } from './refusal.ts'

const of = (role: Identity['role'], name: string, region = 'us-east', world = 'three'): Identity => ({
  world,
  region,
  role,
  name,
})
const own = of('server', 'us-east-s1')
const [node, alice] = [of('node', 'us-east-n1'), of('client', 'alice')]
const rule = (method: string) => {
  const [service = '', name = ''] = method.split('/')
  return ruleOf(`meridian.x.v1.${service}`, `${name.charAt(0).toLowerCase()}${name.slice(1)}`)
}

it.each([
  [node, 'NodeService/RenewNode', undefined],
  [alice, 'OwnershipService/AssignRanges', undefined],
  [of('server', 'eu-west-s1', 'eu-west'), 'MoratoriumService/StandStill', undefined],
  [of('nats', 'us-east-nats'), 'ProbeService/Probe', undefined],
  [
    of('node', 'eu-west-n1', 'eu-west'),
    'NodeService/RenewNode',
    'node eu-west-n1 of eu-west may not call NodeService/RenewNode in us-east: ask a server of eu-west',
  ],
  [
    alice,
    'ReplicaService/Seal',
    'alice may not call ReplicaService/Seal; only processes of the kind node may: use the certificate of one',
  ],
  [
    node,
    'MapService/GetSnapshot',
    'node us-east-n1 may not call MapService/GetSnapshot; only people with the permission map:read and processes of the kind server may: use the certificate of one',
  ],
  [own, 'ProcessService/EndProcess', undefined],
  [
    of('server', 'eu-west-s1', 'eu-west'),
    'ProcessService/EndProcess',
    'server eu-west-s1 of eu-west may not call ProcessService/EndProcess in us-east: ask a server of eu-west',
  ],
  [own, 'NoService/Get', 'nobody may call NoService/Get: no rule allows it'],
  [
    of('client', 'alice', 'us-east', 'other'),
    'StatusService/GetStatus',
    'alice is of the cluster other: use a certificate of three',
  ],
])('%o and %s', (caller, method, refusal) => {
  expect(callRefusal(method, rule(method), caller, own)).toBe(refusal)
})

it.each([
  [node, 'NodeService/EndNodeLife', { nodeId: 'us-east-n1' }, undefined],
  [node, 'NodeService/EndNodeLife', { nodeId: 'us-east-n2' }, /us-east-n1 of us-east spoke for us-east-n2/],
  [node, 'ReplicaService/Seal', { from: '' }, /spoke for nobody/],
  [alice, 'ReplicaService/FetchState', { from: '' }, undefined],
  [alice, 'ReplicaService/FetchState', { from: 'us-east-n1' }, /alice of us-east spoke for us-east-n1/],
  [own, 'ReplicaService/FetchState', { from: '' }, undefined],
  [own, 'ReplicaService/FetchState', { from: 'us-east-n1' }, /spoke for us-east-n1/],
  [own, 'MoratoriumService/StandStill', { region: 'us-east' }, undefined],
  [own, 'MoratoriumService/StandStill', { region: 'eu-west' }, /us-east-s1 of us-east spoke for eu-west/],
  [alice, 'StatusService/GetStatus', {}, undefined],
])('%o calls %s with %o', (caller, method, request, refusal) => {
  const found = senderRefusal(rule(method), request, caller)
  if (refusal === undefined) expect(found).toBeUndefined()
  else expect(found).toMatch(refusal)
})

it.each([
  ['NodeOperationService/DrainNode', {}, undefined],
  ['RegionService/DrainRegion', { region: 'us-east' }, undefined],
  ['StatusService/GetStatus', {}, undefined],
  ['RegionService/DrainRegion', { region: 'eu-west' }, 'not eu-west'],
  ['JobService/RestartRegion', { region: 'us-east' }, undefined],
  ['JobService/RestartRegion', { region: 'eu-west' }, 'not eu-west'],
  ['JobService/StartBackup', {}, 'concerns the whole cluster'],
  ['OwnershipService/AssignRanges', {}, 'concerns the whole cluster'],
])('an operator of us-east calls %s with %o', (method, request, refusal) => {
  const caller = { ...alice, actsAs: ['region-operator@us-east'], onlyIn: ['us-east'] }
  const found = regionRefusal(rule(method), request, caller, 'us-east')
  if (refusal === undefined) expect(found).toBeUndefined()
  else expect(found).toContain(refusal)
  expect(regionRefusal(rule(method), request, alice, 'us-east')).toBeUndefined()
})

it('an operator of eu-west drains no node of us-east', () => {
  const caller = { ...alice, actsAs: ['region-operator@eu-west'], onlyIn: ['eu-west'] }
  expect(regionRefusal(rule('NodeOperationService/DrainNode'), {}, caller, 'us-east')).toContain('not us-east')
})
