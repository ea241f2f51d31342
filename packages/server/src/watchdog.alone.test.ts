import { spawn, spawnSync } from 'node:child_process'
import { once } from 'node:events'
import { join } from 'node:path'
import { silentLogger } from '@meridian/loop'
import { tempDir } from '@meridian/testkit'
import { expect, it } from 'vitest'
import { reportToWatchdog } from './watchdog.ts'

// Node has no datagram sockets of the Unix kind, so Python plays the receiving end of systemd.
const RECEIVER = `
import os, socket, sys
s = socket.socket(socket.AF_UNIX, socket.SOCK_DGRAM)
s.bind(sys.argv[1])
print('bound', flush=True)
seen = 0
while seen < 2:
    text, fds, _, _ = socket.recv_fds(s, 1000, 1)
    for fd in fds: os.close(fd)
    seen += text == b'WATCHDOG=1'
`
const missing = ['systemd-notify', 'python3'].filter((tool) => spawnSync(tool, ['--version']).error !== undefined)
const skipped = missing.length === 0 ? '' : ` (skipped: no ${missing.join(', ')})`

it.skipIf(skipped !== '')(`reports to the watchdog again and again${skipped}`, async () => {
  await using folder = await tempDir('watchdog-')
  const path = join(folder.path, 'notify')
  const receiver = spawn('python3', ['-c', RECEIVER, path], { stdio: ['ignore', 'pipe', 'inherit'] })
  await once(receiver.stdout, 'data')
  reportToWatchdog(silentLogger, { ...process.env, NOTIFY_SOCKET: path, WATCHDOG_USEC: '1500000' })
  expect(await once(receiver, 'exit')).toEqual([0, null])
})
