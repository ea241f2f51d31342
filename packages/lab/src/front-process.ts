import { spawn } from 'node:child_process'
import type { ChildProcess } from 'node:child_process'
import { closeSync, openSync } from 'node:fs'
import { createInterface } from 'node:readline'
import { fileURLToPath } from 'node:url'

import { StartPatience } from '@meridian/deploy'
import { systemClock } from '@meridian/loop'
import { cutText, ERROR_CODES, MeridianError, messageOf } from '@meridian/topology'

import { frontReportSchema } from './front/config.ts'
import type { FrontReport } from './front/config.ts'

const START_MS_MAX = 20_000
const LOOK_EVERY_MS = 500
const STOP_MS_MAX = 3_000
const MAIN = fileURLToPath(new URL('front/main.ts', import.meta.url))

/** The front as seen by its supervisor. It runs as long as the pipe to its standard input is open. */
export class FrontProcess {
  readonly pid: number
  readonly exited: Promise<void>
  readonly #child: ChildProcess
  readonly #logFile: string
  #toxiproxyPid: number

  private constructor(
    child: ChildProcess,
    exited: Promise<void>,
    logFile: string,
    ready: Extract<FrontReport, { ready: true }>,
  ) {
    this.#child = child
    this.exited = exited
    this.pid = ready.pid
    this.#logFile = logFile
    this.#toxiproxyPid = ready.toxiproxyPid
    // A killed front could not stop its child.
    void exited.then(() => killIfThere(this.toxiproxyPid))
  }

  /** @throws MeridianError PORT_IN_USE, TOOL_MISSING, UNAVAILABLE; then nothing is left running. */
  static async start(
    configFile: string,
    logFile: string,
    env: Readonly<Record<string, string>> = {},
  ): Promise<FrontProcess> {
    const log = openSync(logFile, 'a', 0o600)
    // In its own process group: on Ctrl-C, the supervisor stops everything in order.
    const child = spawn(process.execPath, [MAIN, configFile], {
      stdio: ['pipe', 'pipe', log],
      detached: true,
      env: { ...process.env, ...env },
    })
    closeSync(log)
    // The front may have died before it could be asked to stop.
    child.stdin?.on('error', () => {})
    const exited = new Promise<void>((resolve) => {
      child.once('error', () => resolve())
      child.once('exit', () => resolve())
    })
    try {
      const report = await nextReport(child, exited, logFile)
      if (report.ready) return new FrontProcess(child, exited, logFile, report)
      const code = ERROR_CODES.find((each) => each === report.code) ?? 'INTERNAL'
      throw new MeridianError(code, report.message, { details: report.details })
    } catch (error) {
      await end(child, exited)
      if (error instanceof MeridianError) throw error
      throw new MeridianError('UNAVAILABLE', `the WAN front did not start; its log is ${logFile}`, { cause: error })
    }
  }

  get toxiproxyPid(): number {
    return this.#toxiproxyPid
  }

  /** Replaces toxiproxy-server by a new process, which has no proxies. @throws MeridianError UNAVAILABLE */
  async restartToxiproxy(): Promise<void> {
    this.#child.stdin?.write('restart\n')
    try {
      const report = await nextReport(this.#child, this.exited, this.#logFile)
      if (!report.ready) throw new Error(report.message)
      this.#toxiproxyPid = report.toxiproxyPid
    } catch (cause) {
      throw new MeridianError(
        'UNAVAILABLE',
        `toxiproxy-server did not restart: ${messageOf(cause)}. Start the lab again`,
        { cause },
      )
    }
  }

  /** Idempotent; resolves when the front and toxiproxy-server have ended. */
  async [Symbol.asyncDispose](): Promise<void> {
    await end(this.#child, this.exited)
  }
}

async function nextReport(child: ChildProcess, exited: Promise<void>, logFile: string): Promise<FrontReport> {
  const { stdout } = child
  if (stdout === null) throw new Error('assertion: the front has no standard output')
  return new Promise((resolve, reject) => {
    const patience = new StartPatience(START_MS_MAX, systemClock)
    const timer = setInterval(() => {
      if (patience.isOver([{ pid: child.pid, logFile }])) reject(new Error(`no progress for ${START_MS_MAX} ms`))
    }, LOOK_EVERY_MS)
    const lines = createInterface({ input: stdout })
    lines.once('line', (line) => {
      clearInterval(timer)
      lines.close()
      stdout.resume()
      const report = frontReportSchema.safeParse(parseJson(line))
      if (report.success) resolve(report.data)
      else reject(new Error(`not a report: ${JSON.stringify(cutText(line, 200))}`))
    })
    void exited.then(() => {
      clearInterval(timer)
      reject(new Error('ended before it was ready'))
    })
  })
}

function parseJson(line: string): unknown {
  try {
    return JSON.parse(line)
  } catch {
    // The schema refuses the line, and the error message shows it.
    return undefined
  }
}

async function end(child: ChildProcess, exited: Promise<void>): Promise<void> {
  child.stdin?.end()
  const killer = setTimeout(() => child.kill('SIGKILL'), STOP_MS_MAX)
  await exited
  clearTimeout(killer)
}

function killIfThere(pid: number): void {
  try {
    process.kill(pid, 'SIGKILL')
  } catch {
    // The process is gone already.
  }
}
