import { stat } from 'node:fs/promises'
import { resolve } from 'node:path'
import { readFileUpTo } from '@meridian/loop'
import { MeridianError, messageOf, nodeId, regionId } from '@meridian/topology'
import type { NodeId, RegionId } from '@meridian/topology'
import { Field } from '../input/json-field.ts'

/** Largest `world.json` that is read, bytes: a hundred regions of a hundred nodes need much less. */
const WORLD_BYTES_MAX = 1024 * 1024

export interface WorldNode {
  readonly id: NodeId
  readonly zone: string
  /** `host:port` of its data API. */
  readonly address: string
}

export interface WorldRegion {
  readonly id: RegionId
  readonly displayName: string
  /** `host:port` of the region's servers. */
  readonly servers: readonly string[]
  /** `nats://host:port` of the region's bus. */
  readonly nats: readonly string[]
  /** How names are resolved inside this region: host name to IP address. */
  readonly hosts: Readonly<Record<string, string>>
  /** `host:port` of the HTTP CONNECT proxy for all other names; null: connect directly. */
  readonly proxy: string | null
  readonly nodes: readonly WorldNode[]
  /** The URL of the region's PostgreSQL proxy, if it has one. */
  readonly postgres?: string
}

/** `<data>/world.json`: what clients need to know about a running world. */
export interface World {
  readonly version: 1
  /** The process that runs the world. */
  readonly pid: number
  /** Folder with a certificate for commands, if the world uses TLS. */
  readonly tls?: string
  /** At least one; clients use the first by default. */
  readonly regions: readonly WorldRegion[]
}

export function worldFilePath(data: string): string {
  return resolve(data, 'world.json')
}

/** @throws MeridianError UNAVAILABLE when the file is missing or unreadable, CONFIG_INVALID when it is invalid */
export async function readWorldFile(data: string): Promise<World> {
  const path = worldFilePath(data)
  let text: string
  try {
    const { size } = await stat(path)
    if (size > WORLD_BYTES_MAX) throw invalid(path, `it has ${size} bytes; the maximum is ${WORLD_BYTES_MAX}`)
    text = String(await readFileUpTo(path, WORLD_BYTES_MAX))
  } catch (error) {
    if (error instanceof MeridianError) throw error
    const { code } = error as NodeJS.ErrnoException
    if (code === 'ENOENT' || code === 'ENOTDIR') {
      throw new MeridianError(
        'UNAVAILABLE',
        `no cluster is running here: ${path} is missing; start one with: meridian up`,
        {
          details: { path },
          cause: error,
        },
      )
    }
    throw new MeridianError('UNAVAILABLE', `${path} cannot be read: ${messageOf(error)}`, {
      details: { path },
      cause: error,
    })
  }
  return parseWorld(text, path)
}

/** Unknown fields are ignored: a newer program may write more. */
export function parseWorld(text: string, path: string): World {
  let value: unknown
  try {
    value = JSON.parse(text)
  } catch (error) {
    throw invalid(path, `it is incomplete or damaged (${messageOf(error)})`)
  }
  const at = new Field((what) => invalid(path, what), 'the file', value)
  const version = at.get('version').value
  if (version !== 1) throw invalid(path, `version is ${JSON.stringify(version)}, but this program reads version 1`)
  const regions = at.get('regions').list().map(parseRegion)
  if (regions.length === 0) throw invalid(path, 'regions is empty')
  const tls = at.get('tls')
  const pid = at.get('pid').processId()
  return { version, pid, ...(tls.value === undefined ? {} : { tls: tls.text() }), regions }
}

function parseRegion(at: Field): WorldRegion {
  const [proxy, postgres] = [at.get('proxy'), at.get('postgres')]
  return {
    id: at.get('id').parsed(regionId),
    displayName: at.get('displayName').text(),
    servers: at
      .get('servers')
      .list()
      .map((each) => each.address()),
    nats: at
      .get('nats')
      .list()
      .map((each) => each.text()),
    hosts: at.get('hosts').texts(),
    proxy: proxy.value === null || proxy.value === undefined ? null : proxy.address(),
    nodes: at.get('nodes').list().map(parseNode),
    ...(postgres.value === undefined ? {} : { postgres: postgres.text() }),
  }
}

function parseNode(at: Field): WorldNode {
  return { id: at.get('id').parsed(nodeId), zone: at.get('zone').text(), address: at.get('address').address() }
}

/** A crash, a full disk or another version leaves such a file. Every start of a world writes a new one. */
function invalid(path: string, what: string): MeridianError {
  return new MeridianError(
    'CONFIG_INVALID',
    `${path} cannot be used: ${what}; start the cluster again to replace it: meridian up`,
    { details: { path } },
  )
}
