import { execFile, spawn, spawnSync } from 'node:child_process'
import { once } from 'node:events'
import { cp, mkdir, mkdtemp, readdir, readFile, rm, writeFile } from 'node:fs/promises'
import { tmpdir } from 'node:os'
import { join } from 'node:path'
import { promisify } from 'node:util'
import { expect, it } from 'vitest'
import { freePort, startEtcd, tempDir, waitFor } from '../../packages/testkit/src/index.ts'
import { writeBillOfMaterials } from './bill-of-materials.ts'
import { debianPackage } from './debian-package.ts'
import { writeManual } from './manual.ts'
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
    expect(await readdir(join(tree, 'manual/docs/operating'))).toContain('runbooks.html')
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
    // `schema plan` loads PostgreSQL's parser and reads the folder before it looks for a server. Others need no parser.
    const plan = () => meridian('schema', 'plan', 'shop', join(tree, 'regions/wan'))
    await expect(plan()).rejects.toThrow('has no migration')
    await rm(join(tree, 'program/dist/packages/libpg-query'), { recursive: true })
    await expect(plan()).rejects.toThrow('libpg-query.wasm')
    const config = ['--config', join(tree, 'regions/us-east/meridian.yaml'), '--data', join(tree, 'none')]
    await expect(meridian('postgres', 'agent', ...config, '--id', 'none')).rejects.toThrow('has no agent none')
    await expect(meridian('schema', 'history', 'shop', '--data', join(tree, 'none'))).rejects.toThrow('world.json')
    expect(await meridian('--help')).not.toContain('demo')
    expect(await sizeOf(tree)).toBeLessThan(250e6)

    await using etcd = await startEtcd()
    const probe = [join(tree, 'program/dist/health-probe.mjs'), '-', etcd.endpoints.join().replace('http://', '')]
    expect(await output(join(tree, 'libexec/node'), [...probe, '/readyz'])).toBe('ok\n')

    await writeBillOfMaterials(ROOT, tree, '1.0.0', packages)
    const bill = JSON.parse(await readFile(join(tree, 'sbom.json'), 'utf8')) as { components: { purl: string }[] }
    const listed = bill.components.map(({ purl }) => decodeURIComponent(purl))
    expect(packages.filter(({ name, version }) => !listed.includes(`pkg:npm/${name}@${version}`))).toEqual([])
    for (const name of [
      '@grpc/grpc-js@',
      'libpg-query@',
      'generic/node@',
      'go.etcd.io/etcd/server',
      'nats-io/nats-server',
    ])
      expect(listed.join()).toContain(name)
  } finally {
    await rm(tree, { recursive: true, force: true })
  }
})

const lacks = (program: string): boolean => spawnSync(program, ['--version']).error !== undefined

it.skipIf(lacks('dpkg-deb'))('the Debian package has the manual', async () => {
  await using scratch = await tempDir('debian-')
  const tree = join(scratch.path, 'tree')
  await mkdir(tree)
  await cp(join(ROOT, 'regions'), join(tree, 'regions'), { recursive: true })
  await writeManual(ROOT, join(tree, 'manual'))
  const file = await debianPackage(ROOT, tree, scratch.path, { version: '1.0.0', installedKiB: 1, time: '0' })
  const installed = join(scratch.path, 'installed')
  await output('dpkg-deb', ['--extract', join(scratch.path, file), installed])
  for (const folder of ['usr/share/meridian', 'usr/share/doc/meridian'])
    expect(await readdir(join(installed, folder, 'manual/docs/operating'))).toContain('runbooks.html')
})

it.skipIf(lacks('prometheus'))('the link of an alert opens its runbook, served by Prometheus', async () => {
  await using folder = await tempDir('runbooks-')
  const at = (path: string): string => join(folder.path, path)
  await writeManual(ROOT, at('manual'))
  const rules = [join(ROOT, 'regions/monitoring/alerts.yaml')]
  await writeFile(at('prometheus.yaml'), JSON.stringify({ global: { evaluation_interval: '1s' }, rule_files: rules }))
  const address = `127.0.0.1:${await freePort()}`
  const prometheus = spawn(
    'prometheus',
    [
      `--config.file=${at('prometheus.yaml')}`,
      `--storage.tsdb.path=${at('data')}`,
      `--web.listen-address=${address}`,
      `--web.external-url=http://${address}/`,
      `--web.user-assets=${at('manual')}`,
    ],
    { stdio: 'ignore' },
  )
  const ended = once(prometheus, 'exit')
  try {
    // Without targets, MeridianUnmonitored is due.
    const link = async (): Promise<string> => {
      const alerts = await fetch(`http://${address}/api/v1/alerts`).catch(() => undefined)
      return /"runbook_url":"([^"]+)"/.exec((await alerts?.text()) ?? '')?.[1] ?? ''
    }
    await waitFor('an alert', async () => (await link()) !== '', { timeoutMs: 60_000, everyMs: 200 })
    const url = new URL(await link())
    const page = await fetch(url)
    expect(url.hash).toBe('#meridianunmonitored')
    expect(page.headers.get('content-type')).toContain('text/html')
    expect(await page.text()).toContain('<h2 id="meridianunmonitored">')
  } finally {
    prometheus.kill()
    await ended
  }
})
