import { execFile } from 'node:child_process'
import { mkdtemp, readdir, readFile, rm } from 'node:fs/promises'
import { tmpdir } from 'node:os'
import { join } from 'node:path'
import { promisify } from 'node:util'
import { expect, it } from 'vitest'
import { writeBillOfMaterials } from './bill-of-materials.ts'
import { output } from './output.ts'
import { sizeOf } from './sizes.ts'
import { makeTree } from './tree.ts'

const ROOT = join(import.meta.dirname, '..', '..')

it('the installed program needs nothing from the machine except libc, and its bill of materials is complete', async () => {
  const tree = await mkdtemp(join(tmpdir(), 'bundle-'))
  try {
    const packages = await makeTree(ROOT, tree)
    // The units and containers run as a user of their own.
    expect(await output('find', [tree, '!', '-perm', '-o=r'])).toBe('')
    expect(await output('find', [tree, '-type', 'd', '!', '-perm', '-o=x'])).toBe('')
    const meridian = async (...args: string[]) =>
      (await promisify(execFile)(join(tree, 'bin/meridian'), args, { cwd: '/', env: { PATH: '/usr/bin:/bin' } })).stdout
    expect(await meridian('region', 'render')).toMatch(/^\d+ files written to .*\/regions\n$/)
    expect(await readdir(join(tree, 'regions/us-east'))).toContain('meridian.yaml')
    expect(await readdir(join(tree, 'regions/monitoring'))).toEqual(['alerts.yaml', 'dashboard.json'])
    // Both commands load most packages. So they fail if the bundle lacks a file that is needed.
    expect(await meridian('tax', 'plan')).toContain('voters')
    await expect(
      meridian(
        'server',
        '--config',
        join(tree, 'regions/us-east/meridian.yaml'),
        '--id',
        'none',
        '--data',
        join(tree, 'none'),
      ),
    ).rejects.toThrow('has no server none')
    expect(await meridian('--help')).not.toContain('demo')
    expect(await sizeOf(tree)).toBeLessThan(250e6)

    await writeBillOfMaterials(ROOT, tree, '1.0.0', packages)
    const bill = JSON.parse(await readFile(join(tree, 'sbom.json'), 'utf8')) as { components: { purl: string }[] }
    const listed = bill.components.map(({ purl }) => decodeURIComponent(purl))
    expect(packages.filter(({ name, version }) => !listed.includes(`pkg:npm/${name}@${version}`))).toEqual([])
    for (const name of ['@grpc/grpc-js@', 'generic/node@', 'go.etcd.io/etcd/server', 'nats-io/nats-server'])
      expect(listed.join()).toContain(name)
  } finally {
    await rm(tree, { recursive: true, force: true })
  }
})
