import { existsSync } from 'node:fs'
import { join } from 'node:path'
import { fileURLToPath } from 'node:url'

/** The checkout or the installed program, from the launcher or else from the location of this file. */
export const HOME = process.env['MERIDIAN_HOME'] ?? fileURLToPath(new URL('../../..', import.meta.url))

/** For data. An installed program has it in /var/lib/meridian. */
export const STATE = process.env['MERIDIAN_STATE'] ?? join(HOME, '.meridian')

/** Says which machine of a cluster this is. `init` and `join` write it. */
export const MACHINE_FILE = join(STATE, 'machine.json')

/** Where such a machine keeps the topology that it follows. */
export const FOLLOWED = join(STATE, 'cluster')

/** Has `topology.yaml`, the rendered region folders and `wan`. An installed program has it in /etc/meridian. */
export const REGIONS = existsSync(MACHINE_FILE) ? FOLLOWED : (process.env['MERIDIAN_REGIONS'] ?? join(HOME, 'regions'))

/** The authorities that sign certificates, and what they issued. */
export const CERTS = join(STATE, 'certs')

/** Default data folder of a region, or of one of its hosts. */
export const regionData = (region: string, host = ''): string => join(STATE, 'regions', region, host)

/** Default data folder of `up`; the client commands look for a world there. */
export const WORLD_DATA = join(STATE, 'world')

export const DEMO_DATA = join(STATE, 'demo')

/** Where failed runs of the simulation are saved. */
export const SIM_DATA = join(STATE, 'sim')
