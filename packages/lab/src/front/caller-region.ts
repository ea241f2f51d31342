import { readdir, readFile, readlink } from 'node:fs/promises'
import type { Socket } from 'node:net'
import { basename } from 'node:path'

/**
 * Whether a connection over loopback comes from a process of this region. TLS hides who connects, but the system knows it: the
 * processes of a region work in a folder with its name.
 */
export async function comesFrom(region: string, { remotePort, localPort }: Socket): Promise<boolean> {
  const portOf = (address = ''): number => Number.parseInt(address.split(':')[1] ?? '', 16)
  const sockets = (await readFile('/proc/net/tcp', 'latin1')).split('\n').flatMap((line) => {
    const [, from, to, , , , , , , inode] = line.trim().split(/\s+/)
    return portOf(from) === remotePort && portOf(to) === localPort ? [`socket:[${inode}]`] : []
  })
  const hasIt = async (pid: string): Promise<boolean> => {
    if (basename(await linkOf(`/proc/${pid}/cwd`)) !== region) return false
    const open = await readdir(`/proc/${pid}/fd`).catch(() => [])
    const links = await Promise.all(open.map((fd) => linkOf(`/proc/${pid}/fd/${fd}`)))
    return links.some((link) => sockets.includes(link))
  }
  const pids = (await readdir('/proc')).filter((name) => /^[0-9]+$/.test(name))
  return (await Promise.all(pids.map(hasIt))).includes(true)
}

/** Processes may end during the search, or belong to other users. */
const linkOf = (path: string): Promise<string> => readlink(path).catch(() => '')
