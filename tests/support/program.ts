import { join } from 'node:path'
import { fileURLToPath } from 'node:url'
import type { Program } from '@meridian/chaos/drills'

const HOME = fileURLToPath(new URL('../..', import.meta.url))

/** The program as it is installed. Vitest makes it before the first integration test. */
export const MAIN = join(HOME, 'dist/main.mjs')

export const THIS_SOURCE: Program = { home: HOME, main: MAIN }

/** The program of a checkout, from its sources. */
export const sourceMainOf = (home: string): string => join(home, 'packages/server/src/main.ts')
