import { firstTopology, parseTopology } from '@meridian/deploy'
import { poolName, regionId } from '@meridian/topology'
import { expect, it } from 'vitest'
import { furtherDatabase } from './further-database.ts'
import { withJoiner } from './joiner.ts'
import { listenAddress, ownAddress } from './own-address.ts'
import { checkShareable } from './pool.ts'
import type { ThisMachine } from './this-machine.ts'

const [US, EU] = [regionId('us'), regionId('eu')]
const database = { pool: 'shop', url: 'postgres://agent@db.us/shop' }
const text = firstTopology({ region: US, host: { address: '10.1.0.1' }, database })
const topology = parseTopology(text, 'topology.yaml')
const IN_EU: ThisMachine = { region: EU, host: 'h1', address: '10.2.0.1' }

it('a repeated join changes nothing, and another machine cannot take its name', () => {
  const further = furtherDatabase(
    topology,
    EU,
    'postgres://boss@db.eu/shop?password_file=/p&sslmode=require',
    undefined,
  )
  expect(further.url).toBe('postgres://agent@db.eu/shop?sslmode=require')
  const joined = withJoiner(text, { ...IN_EU, witness: false }, further)
  expect(joined).not.toBe(text)
  expect(withJoiner(joined, { ...IN_EU, witness: false }, further)).toBe(joined)
  expect(() => withJoiner(joined, { ...IN_EU, address: '10.2.0.2', witness: false }, further)).toThrow('h1')
  expect(() => furtherDatabase(topology, EU, 'postgres://boss@db.eu/shop', poolName('crm'))).toThrow('--pool: shop')
})

it('a repeated join can change the parameters of its database, but not name another', () => {
  const join = (before: string, url: string): string =>
    withJoiner(before, { ...IN_EU, witness: false }, furtherDatabase(topology, EU, url, undefined))
  const joined = join(text, 'postgres://boss@db.eu/shop')
  expect(join(joined, 'postgres://boss@db.eu/shop?stream_sslmode=require')).toContain('shop?stream_sslmode=require')
  expect(() => join(joined, 'postgres://boss@other.eu/shop')).toThrow('already')
})

it('a database that only this machine reaches is refused, unless the cluster is on loopback too', async () => {
  const { admin } = furtherDatabase(topology, EU, 'postgres://boss@localhost/shop', undefined)
  await expect(checkShareable(admin, '10.2.0.1')).rejects.toThrow('cannot reach a database at localhost')
  await expect(checkShareable(admin, '127.0.0.1')).resolves.toBeUndefined()
  await expect(checkShareable({ ...admin, sslrootcert: 'ca.crt' }, '127.0.0.1')).rejects.toThrow('absolute path')
})

it('the address of a machine is never loopback unless it is given', async () => {
  const interfaces = (...addresses: string[]) =>
    addresses.map((address) => ({ address, family: 'IPv4' as const, internal: address === '127.0.0.1' }))
  expect(await ownAddress('127.0.0.1', interfaces('127.0.0.1', '10.1.0.1'))).toBe('10.1.0.1')
  await expect(ownAddress('127.0.0.1', interfaces('127.0.0.1'))).rejects.toThrow(/--address.*only loopback/)
  await expect(ownAddress('127.0.0.1', interfaces('10.1.0.1', '172.17.0.1'))).rejects.toThrow('10.1.0.1, 172.17.0.1')
  const listens = ['10.1.0.1', '203.0.113.1', 'us.example.org'].map((each) =>
    listenAddress(each, interfaces('10.1.0.1')),
  )
  expect(listens).toEqual(['10.1.0.1', '0.0.0.0', '0.0.0.0'])
})
