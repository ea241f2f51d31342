import { join, resolve } from 'node:path'

import { labPortBase, splitHostPort } from '@meridian/deploy'
import type { PortUse, ProcessConfig, Topology, TopologyDatabase, TopologyRegion } from '@meridian/deploy'
import { TLS_FILES } from '@meridian/loop'
import type { Database, DatabaseAddress, KeyType, PostgresPrograms, Tables } from '@meridian/postgres'
import { parseAddress } from '@meridian/postgres'
import { poolName } from '@meridian/topology'

import type { Forward } from '../lab-ports.ts'
import { wanHost } from '../wan-name.ts'
import { worldPaths } from './world-folder.ts'
import type { WorldDatabase } from './world.ts'

/** The databases of a world. Their name, and that of their pool, is the keyspace. */
export interface WorldPostgres {
  readonly programs: PostgresPrograms
  readonly tables: Tables
  readonly keyType: KeyType
  /**
   * Creates the tables in a new database, in one transaction, with `public` as the search path. Only the first database may
   * get rows of tenants: it is adopted.
   *
   * @param position of the region, from 0
   */
  readonly create: (db: Database, position: number) => Promise<void>
  /** For `postgresql.conf`. */
  readonly settings?: Readonly<Record<string, string>>
  /**
   * The commits of the first region wait for the second, and all others for the first. So a tenant that is restricted to these
   * two, like that of a drill, has its synchronous standby in either.
   */
  readonly synchronous?: boolean
}

/** The databases of a world that begins with a copy of another database. */
export interface CopiedPostgres extends Pick<WorldPostgres, 'programs' | 'tables' | 'settings' | 'synchronous'> {
  /** Records in the world's folder what it is a copy of. */
  readonly begin: () => Promise<void>
  /** Creates these databases on their running servers, with their tables and the fence. */
  readonly fill: (
    addresses: readonly DatabaseAddress[],
    programs: PostgresPrograms,
    note: (text: string) => void,
  ) => Promise<void>
}

export type LabPostgres = WorldPostgres | CopiedPostgres

const LOOPBACK = '127.0.0.1'
/** From `labPortBase`: databases 680 to 695, and one forward for each ordered pair of slots from 700 to 955. */
const OFFSET = { database: 680, forward: 700 } as const
const SLOTS = 16

/** Files that all regions of a world share. The proxies find `users` beside `password`. */
export const secretFiles = (dataDir: string): Record<'password' | 'users' | 'pgpass', string> => {
  const folder = resolve(dataDir, 'postgres')
  return { password: join(folder, 'password'), users: join(folder, 'users'), pgpass: join(folder, 'pgpass') }
}

/** Of a copy: the URL of its source, its tables file, and a mark that it is adopted. */
export const copyFiles = (dataDir: string): Record<'source' | 'tables' | 'complete', string> => {
  const folder = resolve(dataDir, 'postgres')
  return { source: join(folder, 'source'), tables: join(folder, 'tables.yaml'), complete: join(folder, 'complete') }
}

export const databaseProcess = (region: string): string => `${region}/postgres`

export const databasePort = ({ basePort }: Topology, { slot }: TopologyRegion): number =>
  labPortBase(basePort) + OFFSET.database + slot

const forwardPort = ({ basePort }: Topology, source: TopologyRegion, target: TopologyRegion): number =>
  labPortBase(basePort) + OFFSET.forward + source.slot * SLOTS + target.slot

/** In the data folder of a server, which is where its streams look for a relative path. */
export const SERVER_ROOT_FILE = 'root.crt'

/** Every user of the machine can redirect a link, so the databases of a copy, which has real rows, prove who they are. */
export const hasVerifiedTls = ({ tls }: Topology, postgres: LabPostgres): boolean =>
  tls !== undefined && 'fill' in postgres

/** The folder of the certificate of all databases. */
export const databaseCertificate = (dataDir: string): string => resolve(worldPaths(dataDir).certs, 'issued', 'postgres')

/** PostgreSQL has no proxy support, so each other region reaches the database through a forward over its link. */
export function labDatabase(
  world: Topology,
  region: TopologyRegion,
  postgres: LabPostgres,
  dataDir: string,
): TopologyDatabase {
  const {
    tables: { keyspace },
    synchronous = false,
  } = postgres
  const roots = encodeURIComponent(join(databaseCertificate(dataDir), TLS_FILES.ca))
  const tls = hasVerifiedTls(world, postgres)
    ? `&sslmode=verify-full&sslrootcert=${roots}&stream_sslrootcert=${SERVER_ROOT_FILE}`
    : ''
  const passwordFile = encodeURIComponent(secretFiles(dataDir).password)
  const others = world.regions.filter(({ id }) => id !== region.id)
  return {
    ...(synchronous && { synchronousStandby: others.find(({ witness }) => !witness)?.id }),
    pool: poolName(keyspace),
    url: `postgres://meridian@${LOOPBACK}:${databasePort(world, region)}/${keyspace}?password_file=${passwordFile}${tls}`,
    forwards: Object.fromEntries(
      others.map((source) => [source.id, `${LOOPBACK}:${forwardPort(world, source, region)}`]),
    ),
  }
}

export const regionsWithDatabase = (world: Topology): TopologyRegion[] =>
  world.regions.filter(({ postgres }) => postgres !== undefined)

export function databaseForwards(world: Topology): Forward[] {
  const regions = regionsWithDatabase(world)
  return regions.flatMap((source) =>
    regions
      .filter((target) => target !== source)
      .map((target) => ({
        source: source.id,
        targetHost: wanHost(target.id),
        targetPort: databasePort(world, target),
        listenPort: forwardPort(world, source, target),
        gatewayOnly: false,
      })),
  )
}

export const databasePortUses = (world: Topology): PortUse[] =>
  regionsWithDatabase(world).map((region) => ({
    host: LOOPBACK,
    port: databasePort(world, region),
    what: `PostgreSQL of ${region.id}`,
  }))

/** Describes the database of a rendered region for its clients. */
export function worldDatabase(region: string, config: ProcessConfig | undefined): WorldDatabase {
  const [proxy] = config?.proxies ?? []
  if (proxy === undefined) throw new Error(`assertion: ${region} has no proxy`)
  const { hosts, passwordFile = '' } = parseAddress(proxy.url)
  return {
    url: proxy.url,
    passwordFile,
    port: hosts[0]?.port ?? 0,
    proxyPort: splitHostPort(proxy.listen).port,
    proxyId: proxy.id,
    processName: databaseProcess(region),
  }
}
