import { join } from 'node:path'
import { createInterface } from 'node:readline'
import { waitFor } from '@meridian/testkit'
import type { KubernetesNode } from './node.ts'

export interface Write {
  readonly entry: string
  readonly failure?: string
  readonly atMs: number
}

/** Writes for one tenant through the proxies' Service of a region, and keeps a ledger. */
export class Application implements Disposable {
  readonly tenant: number
  readonly writes: Write[] = []
  readonly [Symbol.dispose]: () => void

  constructor(node: KubernetesNode, region: string, tenant: number) {
    this.tenant = tenant
    const program = `'${process.execPath}' '${join(import.meta.dirname, 'pool-writer.ts')}'`
    const service = `meridian-shop-proxy.${region}.svc.cluster.local`
    const child = node.begin(`PGPASSWORD=$(cat app) exec ${program} ${service} certs/root.crt ${tenant}`)
    child.stderr.pipe(process.stderr)
    createInterface(child.stdout).on('line', (line) => this.writes.push(JSON.parse(line) as Write))
    this[Symbol.dispose] = () => void child.stdout.destroy()
  }

  /** Waits until it has written several times in a row, from now on. @returns how many writes it has tried */
  async settled(): Promise<number> {
    const { writes } = this
    const enough = writes.length + 5
    await waitFor(
      `writes of tenant ${this.tenant}`,
      () => writes.length >= enough && writes.slice(-5).every(({ failure }) => failure === undefined),
      { timeoutMs: 300_000, everyMs: 200, diagnose: () => JSON.stringify(writes.slice(-3)) },
    )
    return writes.length
  }
}
