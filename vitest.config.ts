import { configDefaults, defineConfig } from 'vitest/config'

// In `tests/`, the folder of a test is its stage. Beside a source file, its suffix is.
const FOLDERS = '{packages/*/src,chaos/src,bench/src,tools}'
/** Their tests use virtual time. They share a process of their own, with room for the garbage of simulations. */
const PURE =
  '{packages/{global,history,hlc,protocol,region,region-server,router,tax,topology}/src,packages/drill/src/result}/**/*.test.ts'
const SIMULATIONS = ['chaos/src/sim/**/*.test.ts', 'packages/postgres/src/streams/plan/simulation.test.ts']
/** A move, a takeover and a migration, under applications that write through proxies. */
const MAIN_JOB = 'tests/world/postgres/cluster.test.ts'
/** They leave timers running, or need a module as it is at its start. All other unit tests share their process. */
const ALONE = [`${FOLDERS}/**/*.alone.test.ts`, 'tests/unit/**/*.alone.test.ts']
const WORLDS = ['{packages/lab/src,tools/released}/**/*.int.test.ts', 'tests/world/**/*.test.ts']
const WITH_POSTGRES = ['packages/postgres{,-proxy}/src/**/*.int.test.ts', 'tests/int/postgres/*.test.ts']
const LONG = [`${FOLDERS}/**/*.long{,.int}.test.ts`, 'tests/long/**/*.test.ts']
/** The parts of the stage `long`. `cluster` has the rest. */
const LONG_PARTS = {
  unit: [`${FOLDERS}/**/*.long.test.ts`],
  int: [`${FOLDERS}/**/*.long.int.test.ts`, 'tests/long/int/*.test.ts'],
  timed: ['tests/long/{timed,hosts}/*.test.ts'],
  postgres: ['tests/long/{postgres,applications}/*.test.ts'],
  quiet: ['tests/long/quiet/*.test.ts'],
  kubernetes: ['tests/long/kubernetes/*.test.ts'],
}
const UNIT_MS_MAX = 180_000
/** Simulations and regions in memory create many short-lived objects, which a larger young generation collects less often. */
const ROOM_FOR_GARBAGE = ['--max-semi-space-size=64', '--min-semi-space-size=64']
const WITH_SERVERS = { maxWorkers: 1, testTimeout: 120_000, hookTimeout: 120_000 }

const pure = (name: string, include: string[]) => ({
  extends: true as const,
  test: {
    name,
    include,
    exclude: ['**/*.int.test.ts', ...ALONE, ...LONG],
    testTimeout: UNIT_MS_MAX,
    isolate: false,
    execArgv: ROOM_FOR_GARBAGE,
  },
})
const int = (name: string, include: string[], others: string[], more: object = {}) => ({
  extends: true as const,
  test: { name, include, exclude: [...others, ...WORLDS, ...LONG], ...WITH_SERVERS, ...more },
})
const compiled = (name: string, test: object) => ({
  extends: true as const,
  test: { name, globalSetup: 'tools/bundle/compile-for-tests.ts', ...WITH_SERVERS, ...test },
})
const long = (part: string, test: object) => compiled(`long-${part}`, { provide: { isLong: true }, ...test })

// `unit` holds tables, properties and simulations: no process, no port. `int` starts a few real servers. `world`
// starts whole regions, one file at a time: the processes of two worlds do not keep their timers on two cores.
export default defineConfig({
  test: {
    exclude: [...configDefaults.exclude, '.cache/**', '.meridian/**'],
    // Node loads the sources itself, as it does for the program. Vite's module runner would transform each file first,
    // and make each use of an import a call. So `vi.mock` does not work.
    experimental: { viteModuleRunner: false, nodeLoader: false },
    setupFiles: ['tools/test/file-setup.ts'],
    // As long as `waitFor` waits. A busy machine can pause a process for more than the default of 1 s.
    expect: { poll: { timeout: 25_000 } },
    projects: [
      {
        extends: true,
        test: {
          name: 'unit',
          include: [`${FOLDERS}/**/*.test.ts`, 'tests/unit/**/*.test.ts'],
          exclude: ['**/*.int.test.ts', PURE, ...SIMULATIONS, ...ALONE, ...LONG],
          testTimeout: UNIT_MS_MAX,
          hookTimeout: UNIT_MS_MAX,
          isolate: false,
          execArgv: ROOM_FOR_GARBAGE,
        },
      },
      {
        extends: true,
        test: { name: 'unit-alone', include: ALONE, testTimeout: UNIT_MS_MAX, hookTimeout: UNIT_MS_MAX },
      },
      pure('unit-pure', [PURE]),
      pure('unit-sim', SIMULATIONS),
      // One process for all files saves loading and compiling the region server and the agent for each.
      int('int', WITH_POSTGRES, [], { isolate: false, execArgv: ROOM_FOR_GARBAGE }),
      int('int-other', [`${FOLDERS}/**/*.int.test.ts`, 'tests/int/**/*.test.ts'], WITH_POSTGRES),
      compiled('main', { include: [MAIN_JOB] }),
      compiled('world', { include: WORLDS, exclude: [MAIN_JOB, ...LONG] }),
      long('unit', { include: LONG_PARTS.unit, globalSetup: [] }),
      long('int', { include: LONG_PARTS.int }),
      long('timed', { include: LONG_PARTS.timed }),
      long('postgres', { include: LONG_PARTS.postgres }),
      long('cluster', { include: LONG, exclude: Object.values(LONG_PARTS).flat() }),
      long('quiet', { include: LONG_PARTS.quiet }),
      long('kubernetes', { include: LONG_PARTS.kubernetes, globalSetup: [] }),
    ],
  },
})
