import { spawn } from 'node:child_process'
import { once } from 'node:events'
import { expect, it } from 'vitest'
import { freeBasePort, freePortRange, freePorts } from './free-port.ts'

it('gives no port of a range a second time', async () => {
  const firsts = await Promise.all(Array.from({ length: 60 }, () => freePortRange(4)))
  const ranges = firsts.flatMap((first) => [first, first + 1, first + 2, first + 3])
  expect(new Set(ranges).size).toBe(240)
})

it('gives two processes different ports, and clusters that do not overlap', async () => {
  const script = `const { freeBasePort, freePorts } = await import(${JSON.stringify(import.meta.resolve('./free-port.ts'))})
    console.log(JSON.stringify([await freeBasePort(), ...(await freePorts(200))]))
    process.stdin.resume()`
  using other = spawn(process.execPath, ['--input-type=module', '-e', script], { stdio: ['pipe', 'pipe', 'inherit'] })
  const [theirBase, ...theirs] = JSON.parse(String((await once(other.stdout, 'data'))[0]))
  const [base, own] = [await freeBasePort(), await freePorts(200)]
  expect(new Set([...theirs, ...own]).size).toBe(400)
  expect(own.filter((port) => port >= 9_000 && port < 9_300)).toEqual([])
  expect(own.map((port) => port + 3_000).filter((api) => api >= 11_000 && api < 12_300)).toEqual([])
  expect(Math.abs(base - theirBase)).toBeGreaterThan(4_600)
  expect(Math.max(...theirs, ...own) + 3_000).toBeLessThan(Math.min(base, theirBase))
})
