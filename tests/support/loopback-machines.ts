import { spawn } from 'node:child_process'
import { existsSync, globSync, readFileSync } from 'node:fs'
import { rm } from 'node:fs/promises'
import { dirname, join } from 'node:path'
import { outputOf } from '@meridian/chaos/drills'
import type { Ended } from '@meridian/chaos/drills'
import { lockHolder, lockWorld, MACHINE_UNIT_FILE } from '@meridian/deploy'
import { tempDir, waitFor } from '@meridian/testkit'
import { MAIN } from './program.ts'

/** `init` and `join` start processes that outlive them. This script stops those when the test's process ends in any way. */
const WATCHER = `read -r _; kill $(find "$0" -path '*/regions/*' -name lock -exec sed -n 's/.*"pid":\\([0-9]*\\).*/\\1/p' {} +)`

/** Empty, unless `init` would install or use the systemd unit of the computer that runs the test. */
export const whyNoLoopbackMachines = (): string =>
  existsSync('/run/systemd/system') && (process.geteuid?.() === 0 || existsSync(MACHINE_UNIT_FILE))
    ? "left out: it would touch this computer's systemd unit of Meridian: "
    : ''

export interface LoopbackMachines extends AsyncDisposable {
  /** Returns a path among the files of a machine. Its data is in `state`. */
  pathOf(machine: string, ...names: readonly string[]): string
  /** Runs a command of the compiled program on a machine. */
  run(machine: string, ...args: readonly string[]): Promise<Ended>
  /** Kills the processes of a machine, and deletes all its files. */
  lose(machine: string): Promise<void>
}

/** Machines for `init` and `join` that need no root: each is a folder, and all share the address 127.0.0.1. */
export async function loopbackMachines(): Promise<LoopbackMachines> {
  const folder = await tempDir('machines-')
  const watcher = spawn('/bin/sh', ['-c', WATCHER, folder.path], {
    stdio: ['pipe', 'ignore', 'ignore'],
    detached: true,
  })
  const pathOf: LoopbackMachines['pathOf'] = (machine, ...names) => join(folder.path, machine, ...names)

  /** @param machines a name, or a pattern of names */
  const powerOff = async (machines: string): Promise<void> => {
    for (const lock of globSync(['*', '*/*'].map((place) => pathOf(machines, 'state/regions', place, 'lock')))) {
      const supervisor = await lockHolder(dirname(lock))
      if (supervisor !== undefined) killWithChildren(supervisor)
      await waitFor(`the end of process ${supervisor}`, async () => (await lockHolder(dirname(lock))) === undefined)
      // Taking the lock ends the processes that are left.
      await (await lockWorld(dirname(lock)))[Symbol.asyncDispose]()
    }
  }
  return {
    pathOf,
    run(machine, ...args) {
      const env = {
        ...process.env,
        MERIDIAN_STATE: pathOf(machine, 'state'),
        XDG_CONFIG_HOME: pathOf(machine, 'config'),
      }
      return outputOf(spawn(process.execPath, [MAIN, ...args], { env, stdio: ['ignore', 'pipe', 'pipe'] })).ended
    },
    async lose(machine) {
      await powerOff(machine)
      await rm(pathOf(machine), { recursive: true })
    },
    async [Symbol.asyncDispose]() {
      await powerOff('*')
      watcher.stdin.end()
      await folder[Symbol.asyncDispose]()
    },
  }
}

/** A planned stop would extend the region's lease, and a successor would have to wait for that. */
function killWithChildren(pid: number): void {
  // The supervisor starts a lost child again, and one of its children starts a lost supervisor again.
  process.kill(pid, 'SIGSTOP')
  for (const child of readFileSync(`/proc/${pid}/task/${pid}/children`, 'utf8').match(/\d+/g) ?? [])
    process.kill(Number(child), 'SIGKILL')
  process.kill(pid, 'SIGKILL')
}
