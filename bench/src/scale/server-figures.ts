// Loaded into each region server of `meridian bench scale` before its program. Answers on a socket beside its data folder.
import { rmSync } from 'node:fs'
import { createServer } from 'node:net'
import { monitorEventLoopDelay } from 'node:perf_hooks'
import { isMainThread } from 'node:worker_threads'

/** What the server measured of itself since it was last asked. */
export interface ServerFigures {
  readonly cpuMs: number
  readonly loopP999Ms: number
  readonly loopMaxMs: number
  readonly memoryBytes: number
}

if (isMainThread && process.argv.includes('--data')) {
  const delay = monitorEventLoopDelay({ resolution: 2 })
  delay.enable()
  let cpu: NodeJS.CpuUsage | undefined
  const figures = (): ServerFigures => {
    const { user, system } = process.cpuUsage(cpu)
    const [loopP999Ms, loopMaxMs] = [delay.percentile(99.9) / 1e6, delay.max / 1e6]
    cpu = process.cpuUsage()
    delay.reset()
    return { cpuMs: (user + system) / 1000, loopP999Ms, loopMaxMs, memoryBytes: process.memoryUsage.rss() }
  }
  const path = `${process.argv[process.argv.indexOf('--data') + 1]}.socket`
  rmSync(path, { force: true })
  createServer((socket) => socket.end(JSON.stringify(figures())))
    .listen(path)
    .unref()
}
