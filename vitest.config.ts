import { globSync } from 'node:fs'
import { configDefaults, defineConfig } from 'vitest/config'

const FOLDERS = '{packages/*/src,chaos/src,bench/src,tools}'
/** Their tests use virtual time. They share a process of their own, with room for the garbage of simulations. */
const PURE =
  '{packages/{global,hlc,protocol,region,region-server,router,tax,topology}/src,chaos/src/sim,packages/drill/src/{checkers,result}}/**/*.test.ts'
/** They leave timers running, or need a module as it is at its start. All other unit tests share their process. */
const ALONE = [
  'packages/deploy/src/old-keys.test.ts',
  'packages/operations/src/backup/s3-place.test.ts',
  'packages/server/src/{callers,console-login,heap,login,region-server,tls,tracing,watchdog}.test.ts',
]
/** These start no cluster and do not need the compiled program. `world` is the longest stage, so they run in `int`. */
const NO_WORLDS = [
  'packages/server/src/{connect-limit,region,upgrade}.int.test.ts',
  'packages/cli/src/commands/postgres/commands.int.test.ts',
  'packages/server/src/postgres/{holes,kills,moves,parameters,patroni,pgbench,promotion,rebuilt,residency,restore,schema,services,stalls,streams,synchronous,takeover}.int.test.ts',
]
/** They would take the suite beyond half an hour. Those with hosts need root. */
const LONG = [
  `${FOLDERS}/**/*.long.int.test.ts`,
  'packages/server/src/rollout-backup.test.ts',
  'packages/server/src/postgres/{schema-command,schema-faults}.int.test.ts',
  'chaos/src/sim/mutants/hunt-*.test.ts',
  'packages/server/src/{api-clients,console-rollouts,console-tour,events,full-store,lost-store,operations,residency,two-versions}.int.test.ts',
  'packages/server/src/{hosts,region-of-hosts,drill-hosts}.int.test.ts',
  'tools/pack/pack.int.test.ts',
]
const WORLDS = globSync('{packages/server/src,packages/lab/src,tools/released}/**/*.int.test.ts', {
  cwd: import.meta.dirname,
  exclude: [...NO_WORLDS, ...LONG],
})
const UNIT_MS_MAX = 180_000
const WITH_SERVERS = { maxWorkers: 1, testTimeout: 120_000, hookTimeout: 120_000 }

// `unit` holds tables, properties and simulations: no process, no port. `int` starts a few real servers. `world`
// starts whole regions, one file at a time: the processes of two worlds do not keep their timers on two cores.
export default defineConfig({
  test: {
    exclude: [...configDefaults.exclude, '.cache/**', '.meridian/**'],
    // Node loads the sources itself, as it does for the program. Vite's module runner would transform each file first,
    // and make each use of an import a call. So `vi.mock` does not work.
    experimental: { viteModuleRunner: false, nodeLoader: false },
    projects: [
      {
        extends: true,
        test: {
          name: 'unit',
          include: [`${FOLDERS}/**/*.test.ts`],
          exclude: ['**/*.int.test.ts', PURE, ...ALONE],
          testTimeout: UNIT_MS_MAX,
          hookTimeout: UNIT_MS_MAX,
          isolate: false,
        },
      },
      {
        extends: true,
        test: { name: 'unit-alone', include: ALONE, testTimeout: UNIT_MS_MAX, hookTimeout: UNIT_MS_MAX },
      },
      {
        extends: true,
        test: {
          name: 'unit-pure',
          include: [PURE],
          exclude: ['**/*.int.test.ts', ...LONG],
          testTimeout: UNIT_MS_MAX,
          isolate: false,
          // Simulations make much short-lived garbage.
          execArgv: ['--max-semi-space-size=64', '--min-semi-space-size=64'],
        },
      },
      {
        extends: true,
        test: {
          name: 'int',
          include: [`${FOLDERS}/**/*.int.test.ts`],
          exclude: [...WORLDS, ...LONG],
          env: { MERIDIAN_TEST_PORT_HALF: '1' },
          ...WITH_SERVERS,
        },
      },
      {
        extends: true,
        test: { name: 'world', include: WORLDS, globalSetup: 'tools/bundle/compile-for-tests.ts', ...WITH_SERVERS },
      },
      {
        extends: true,
        test: { name: 'long', include: LONG, globalSetup: 'tools/bundle/compile-for-tests.ts', ...WITH_SERVERS },
      },
    ],
  },
})
