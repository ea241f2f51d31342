import { dirname } from 'node:path'
import { secretsFolder } from './render/postgres-places.ts'
import type { Topology } from './topology.ts'

/** Has a folder for each node pool. */
export const secretsOf = ({ secrets }: Topology): string => dirname(secretsFolder('POOL', secrets))
