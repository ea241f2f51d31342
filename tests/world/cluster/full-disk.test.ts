import { spawn } from 'node:child_process'
import { openSync, readFileSync, writeFileSync } from 'node:fs'
import { join } from 'node:path'
import { HOME } from '@meridian/cli'
import { tcpOpen } from '@meridian/deploy'
import { freePort, smallDisk, tempDir, waitFor } from '@meridian/testkit'
import { expect, it } from 'vitest'
import { MAIN } from '../../support/program.ts'

it('a data node on a full disk waits for space, reports that, and continues when there is space', async ({ skip }) => {
  await using folder = await tempDir('full-disk')
  using disk = smallDisk(join(folder.path, 'disk'))
  if (disk === undefined) return skip('a small disk cannot be mounted here: that takes the right to mount')
  disk.fill()
  const port = await freePort()
  const config = join(folder.path, 'meridian.yaml')
  const rendered = readFileSync(join(HOME, 'regions/us-east/meridian.yaml'), 'utf8')
  writeFileSync(config, rendered.replaceAll('127.0.0.1:24040', `127.0.0.1:${port}`).replace(/^ *tls: .*\n/m, ''))

  const args = [MAIN, 'node', '--config', config, '--id', 'us-east-n1', '--data', join(disk.path, 'n1')]
  const node = spawn(process.execPath, args, { stdio: ['ignore', 'pipe', 'pipe'] })
  let said = ''
  for (const stream of [node.stdout, node.stderr]) stream.on('data', (chunk: Buffer) => (said += chunk.toString()))
  const exit = () => (node.exitCode === null ? undefined : `ended with ${node.exitCode}`)
  const wait = { timeoutMs: 60_000, giveUp: exit, diagnose: () => said }
  try {
    await waitFor('it to say what it waits for', () => said.includes('the disk is full'), wait)
    disk.free()
    await waitFor('it to listen', () => tcpOpen('127.0.0.1', port), wait)

    // The disk is full again while the node runs. The next commit waits, as on a disk that hangs.
    disk.fill()
    node.kill('SIGTERM')
    await waitFor('it to end', () => exit() !== undefined, { timeoutMs: 60_000, diagnose: () => said })
    expect(node.exitCode, said).toBe(0)
  } finally {
    node.kill('SIGKILL')
  }
})

it('a log on a full disk loses lines, but does not end or block the process', async ({ skip }) => {
  await using folder = await tempDir('full-log')
  using disk = smallDisk(join(folder.path, 'disk'))
  if (disk === undefined) return skip('a small disk cannot be mounted here: that takes the right to mount')
  disk.fill()
  const script = `import { openLog } from ${JSON.stringify(join(HOME, 'packages/server/src/log.ts'))}
    for (let i = 0; i < 10; i++) openLog('info', {}).info({ i }, 'lost')
    process.stderr.write('alive')`
  const log = openSync(join(disk.path, 'log'), 'a')
  const child = spawn(process.execPath, ['--input-type=module', '-e', script], { stdio: ['ignore', log, 'pipe'] })
  let said = ''
  child.stderr?.on('data', (chunk: Buffer) => (said += chunk.toString()))
  try {
    await waitFor('it to end', () => child.exitCode !== null && child.stderr?.closed, {
      timeoutMs: 60_000,
      diagnose: () => said,
    })
    expect([child.exitCode, said]).toEqual([0, 'alive'])
  } finally {
    child.kill('SIGKILL')
  }
})
