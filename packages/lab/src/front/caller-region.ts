// Finds the region of a process that connects over loopback. TLS hides who connects, but the system knows it: the processes of a
// region work in a folder with its name.
//
// The search is synchronous and short on purpose. A NATS gateway gives up its handshake after a few seconds and connects again. If
// searches could overlap, then on a busy machine each would delay the others until none ended in time, and every link would stall.
import { closeSync, openSync, readdirSync, readlinkSync, readSync } from 'node:fs'
import type { Socket } from 'node:net'
import { basename } from 'node:path'

/** The process that last connected from each region. These are checked before the processes of the whole machine. */
const lastCallers = new Map<string, string>()

/** Whether a connection over loopback comes from a process of this region. */
export function comesFrom(region: string, { remotePort = 0, localPort = 0 }: Socket): boolean {
  const inode = inodeOf(remotePort, localPort)
  if (inode === undefined) return false
  const isCaller = (pid: string): boolean =>
    filesIn(`/proc/${pid}/fd`).some((fd) => linkOf(`/proc/${pid}/fd/${fd}`) === `socket:[${inode}]`)
  const isInRegion = (pid: string): boolean => basename(linkOf(`/proc/${pid}/cwd`)) === region
  const caller =
    lastCallers.values().find(isCaller) ??
    filesIn('/proc').findLast((name) => /^[0-9]+$/.test(name) && isInRegion(name) && isCaller(name))
  if (caller === undefined || !isInRegion(caller)) return false
  lastCallers.set(region, caller)
  return true
}

/** The inode of the established TCP socket between two local ports. Undefined if its process has closed it already. */
function inodeOf(fromPort: number, toPort: number): string | undefined {
  const [from, to] = [fromPort, toPort].map((port) => port.toString(16).toUpperCase().padStart(4, '0'))
  const row = new RegExp(String.raw`:${from} \w+:${to} 01(?: +\S+){5} +(\d+) `)
  const file = openSync('/proc/net/tcp', 'r')
  try {
    // The kernel generates the table while it is read, in whole rows. So it pays to stop at the match.
    const buffer = Buffer.allocUnsafe(64 * 1024)
    for (let length = readSync(file, buffer); length > 0; length = readSync(file, buffer)) {
      const inode = row.exec(buffer.toString('latin1', 0, length))?.[1]
      if (inode !== undefined) return inode
    }
    return undefined
  } finally {
    closeSync(file)
  }
}

const linkOf = (path: string): string => unlessGone(() => readlinkSync(path)) ?? ''
const filesIn = (path: string): string[] => unlessGone(() => readdirSync(path)) ?? []

/** Reads from /proc. Returns undefined if the process has ended during the search, or belongs to another user. */
function unlessGone<T>(read: () => T): T | undefined {
  try {
    return read()
  } catch {
    return undefined
  }
}
