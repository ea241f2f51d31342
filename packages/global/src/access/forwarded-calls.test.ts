import { ruleOf } from '@meridian/protocol'
import { AccessControl } from '@meridian/rpc'
import { expect, it } from 'vitest'
import { authorizeBy } from './authorize.ts'

const ACCESS = {
  grants: [
    { subject: 'client:alice', roles: ['global-operator', 'application'] },
    { subject: 'client:vera', roles: ['viewer'] },
  ],
  roles: [],
  confined: ['ap'],
  secondPerson: true,
}
const TRANSFER = ['meridian.control.v1.OperationService', 'transferRange']
const PUT = ['meridian.data.v1.DataService', 'put']
const STATE = ['meridian.data.v1.ReplicaService', 'fetchState']
const STATUS = ['meridian.control.v1.StatusService', 'getStatus']

/** @param sender region and role of its certificate */
function admit(own, sender, [service, method], name) {
  const tls = { folder: '', names: `URI:spiffe://world/${own}/server/s1` }
  const control = new AccessControl(
    tls,
    authorizeBy(() => ACCESS),
  )
  const [region, role] = sender.split(' ')
  const headers = { get: (header) => (name && header === 'meridian-for-bin' ? [JSON.stringify({ name })] : []) }
  const certificate = { world: 'world', region, role, name: 'sender' }
  return control.admit(`/${service}/${method}`, ruleOf(service, method), certificate, headers)
}

it.each([
  ['eu', 'us server', TRANSFER, 'alice', 'alice'],
  ['ap', 'ap server', TRANSFER, 'alice', 'alice'],
  ['eu', 'us server', STATE, undefined, 'sender'],
  ['ap', 'ap server', STATE, undefined, 'sender'],
  ['eu', 'ap server', STATUS, undefined, 'sender'],
  ['eu', 'ap node', STATE, undefined, 'sender'],
])('%s admits a %s to %s for %s', async (own, sender, method, name, caller) => {
  await expect(admit(own, sender, method, name)).resolves.toMatchObject({ name: caller })
})

it.each([
  ['us server', TRANSFER, 'vera', /range:transfer/],
  ['us server', PUT, 'alice', /may not make this call for somebody else/],
  ['us server', STATE, 'alice', /may not make this call for somebody else/],
  ['us node', TRANSFER, 'alice', /may not make this call for somebody else/],
  ['us client', TRANSFER, 'alice', /may not make this call for somebody else/],
  ['ap server', TRANSFER, 'alice', /ap is confined/],
  ['ap server', STATE, undefined, /ap is confined/],
])('eu refuses a %s to %s for %s', async (sender, method, name, message) => {
  await expect(admit('eu', sender, method, name)).rejects.toMatchObject({
    code: 'FORBIDDEN',
    message: expect.stringMatching(message),
  })
})
