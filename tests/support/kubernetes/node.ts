import { spawn } from 'node:child_process'
import { homedir } from 'node:os'
import { join } from 'node:path'
import { outputOf } from '@meridian/chaos/drills'
import type { HostProcess } from '@meridian/testkit'
import { succeeded } from '../bare-machines.ts'

const SCRIPT = join(import.meta.dirname, 'node.sh')
/** The programs that are obtained once. */
export const TOOLS = join(process.env['XDG_CACHE_HOME'] ?? join(homedir(), '.cache'), 'meridian/kubernetes')

/** A real Kubernetes node in namespaces of its own: see node.sh. */
export class KubernetesNode {
  /** Has its state. Commands run here. */
  readonly folder: string

  constructor(folder: string) {
    this.folder = folder
  }

  /** Runs a verb of node.sh. */
  async script(...args: readonly string[]): Promise<void> {
    await succeeded(this.#spawn(args, process.env))
  }

  /** Empty if the verb succeeds. */
  async whyNot(verb: 'check' | 'is_up'): Promise<string> {
    const { code, err } = await outputOf(this.#spawn([verb], process.env)).ended
    return code === 0 ? '' : err.trim() || `not ${verb}`
  }

  /** Starts bash in the node's network, with none of the caller's settings. */
  begin(commands: string, env: Readonly<Record<string, string>> = {}): HostProcess {
    const own = { HOME: this.folder, PATH: `${this.folder}/program/bin:${process.env['PATH']}` }
    return this.#spawn(['run', 'bash', '-euo', 'pipefail', '-c', commands], { ...own, ...env })
  }

  /** @returns what the commands print. @throws Error if one fails */
  async run(commands: string): Promise<string> {
    return (await succeeded(this.begin(commands))).out.trim()
  }

  #spawn(args: readonly string[], env: NodeJS.ProcessEnv): HostProcess {
    return spawn(SCRIPT, args, {
      cwd: this.folder,
      env: { ...env, KUBE_TOOLS: TOOLS, KUBE_STATE: join(this.folder, 'node') },
      stdio: ['ignore', 'pipe', 'pipe'],
    })
  }
}
