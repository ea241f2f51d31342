import { mkdir, readdir, readFile } from 'node:fs/promises'
import { join } from 'node:path'
import type { Host, HostProcess } from '@meridian/testkit'
import { findBinary } from '@meridian/testkit'
import { HOME } from '@meridian/cli'

const RESTART_AFTER_MS = 1000

export interface HostUnitsOptions {
  readonly host: Host
  /** `us-east/h1` */
  readonly machine: string
  /** Where `region render --format systemd` wrote. */
  readonly deployment: string
  readonly dataDir: string
}

/** Runs what the systemd units of a machine run, and starts it again when it ends, as systemd does. */
export class HostUnits implements AsyncDisposable {
  readonly #options: HostUnitsOptions
  readonly #running = new Map<string, HostProcess>()
  readonly #paths: readonly (readonly [string, string])[]
  #stopped = false
  #log = ''

  private constructor(options: HostUnitsOptions, paths: readonly (readonly [string, string])[]) {
    this.#options = options
    this.#paths = paths
  }

  static async start(options: HostUnitsOptions): Promise<HostUnits> {
    const { machine, deployment, dataDir } = options
    // The checkout takes the place of the installed program.
    const units = new HostUnits(options, [
      ['/usr/lib/meridian/libexec/node', process.execPath],
      ['/usr/lib/meridian/libexec/etcd', findBinary('etcd')],
      ['/usr/lib/meridian/libexec/nats-server', findBinary('nats-server')],
      ['/usr/lib/meridian/program', HOME],
      ['/etc/meridian', deployment],
      [`/var/lib/meridian/regions/${machine}`, dataDir],
      ['/var/cache/meridian', join(dataDir, 'cache')],
    ])
    await mkdir(dataDir, { recursive: true, mode: 0o700 })
    const files = (await readdir(join(deployment, machine))).filter((file) => file.endsWith('.service'))
    for (const file of files) {
      const text = await readFile(join(deployment, machine, file), 'utf8')
      // These machines have not enrolled, so systemd would skip the keeper of certificates.
      if (!text.includes('\nConditionPathExists=')) units.#run(file, text)
    }
    return units
  }

  /** What the processes wrote to their journal. */
  get log(): string {
    return this.#log
  }

  #run(unit: string, text: string): void {
    const lines = this.#paths
      .reduce((done, [installed, here]) => done.replaceAll(installed, here), text)
      .replaceAll('%%', '%')
      .replaceAll('$$', '$')
      .split('\n')
    const values = (key: string): string[] =>
      lines.flatMap((line) => (line.startsWith(`${key}=`) ? [line.slice(key.length + 1)] : []))
    const [command = '', ...args] = values('ExecStart').join(' ').split(' ')
    const env = Object.fromEntries(values('Environment').map((each) => each.split(/=(.*)/s).slice(0, 2)))
    const started = this.#options.host.spawn(command, args, { cwd: this.#options.dataDir, env })
    this.#running.set(unit, started)
    for (const stream of [started.stdout, started.stderr])
      stream.on('data', (chunk: Buffer) => (this.#log += `${unit}: ${chunk.toString()}`))
    started.once('exit', () => {
      this.#running.delete(unit)
      if (!this.#stopped) setTimeout(() => this.#stopped || this.#run(unit, text), RESTART_AFTER_MS)
    })
  }

  async [Symbol.asyncDispose](): Promise<void> {
    this.#stopped = true
    const running = [...this.#running.values()]
    const ended = running.map((each) => new Promise((resolve) => each.once('close', resolve)))
    for (const each of running) each.kill('SIGTERM')
    await Promise.all(ended)
  }
}
