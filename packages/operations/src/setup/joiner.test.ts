import { firstTopology, parseTopology } from '@meridian/deploy'
import type { Grant } from '@meridian/deploy/certs'
import { regionId } from '@meridian/topology'
import { expect, it } from 'vitest'
import { joinerOf } from './joiner.ts'
import type { MachineAddress, Wishes } from './joiner.ts'

const [US, EU] = [regionId('us'), regionId('eu')]
const database = { pool: 'shop', url: 'postgres://agent@db.us/shop' }
const topology = parseTopology(firstTopology({ region: US, host: { address: '10.1.0.1' }, database }), 'topology.yaml')
const IN_EU: MachineAddress = { region: EU, host: 'h1', address: '10.2.0.1' }
const [REGION, WITNESS] = [{ kind: 'region' }, { kind: 'witness' }] as const
const HOST: Grant = { kind: 'host', region: US, server: true }
const MACHINE: Grant = { kind: 'machine', region: US, host: 'h1' }

type Case = [wishes: Partial<Wishes>, before: MachineAddress | undefined, grant: Grant | undefined]
const joiner = (...[wishes, before, grant]: Case) => joinerOf(topology, { region: undefined, ...wishes }, before, grant)

it.each<[Case, object]>([
  [[{ region: EU, database: 'URL' }, undefined, REGION], { region: EU, host: 'h1', witness: false }],
  [[{ region: EU, witness: true }, undefined, REGION], { region: EU, witness: true }],
  [[{ address: '10.1.0.2' }, undefined, HOST], { region: US, host: 'h2', address: '10.1.0.2', witness: false }],
  [[{ address: '10.1.0.9' }, undefined, MACHINE], { region: US, host: 'h1', address: '10.1.0.9', witness: false }],
  [[{ database: 'URL' }, IN_EU, undefined], { ...IN_EU, witness: false }],
])('who joins: %j', (given, expected) => {
  expect(joiner(...given)).toEqual(expected)
})

it.each<[Case, string]>([
  [[{}, undefined, REGION], 'name the new region with --region'],
  [[{ region: EU }, undefined, REGION], 'needs --database URL, or --witness'],
  [[{ region: US }, undefined, REGION], 'meridian token --host-of us'],
  [[{ region: EU, database: 'URL' }, undefined, WITNESS], 'this token is for a witness'],
  [[{ region: EU }, undefined, HOST], 'this token is for the region us'],
  [[{ witness: true }, undefined, HOST], 'leave out --witness'],
  [[{ region: US }, IN_EU, HOST], 'this machine is in eu at 10.2.0.1 already'],
])('a join is refused: %j', (given, message) => {
  expect(() => joiner(...given)).toThrow(message)
})
