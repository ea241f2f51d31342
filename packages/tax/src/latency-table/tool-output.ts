import { messageOf } from '@meridian/topology'

import type { Tables } from './tables.ts'

// Neither ping nor iperf3 knows the name of the region in which it ran, so a line above the runs gives it.

/** `# from us-east`, or only the name, as `us-east:` and `== us-east ==`. */
const FROM = /^(?:[#=*\-> ]*from:? +(\S+)|[#=*\-[ ]*([a-z][\w.-]*)[\]:=*# -]*)$/i
/** `user@us-east:~$ ping eu-west` */
const PROMPT = /^\[?(?:\w+@)?([\w.-]+?)(?:[: ]\S*)?\]? ?[$#%>] ?ping\b/
/** The first line of a run, and that of its statistics. Windows translates them. */
const BEGINS = /^(?:PING|Pinging|Ping wird ausgeführt für|Envoi d.une requête 'Ping' sur) +(\S+)/
const STATISTICS = /^(?:--- (\S+) ping statistics|Ping statistics for (\S+):)/
export const PING_AVERAGE = /min\/avg\/max[\w/-]* = [\d.,]+\/([\d.,]+)|(?:Average|Mittelwert|Moyenne) = ([\d.,]+) ?ms/
const LINE_CHARS_MAX = 300

const captured = (pattern: RegExp, line: string): string | undefined =>
  pattern.exec(line.trim().slice(0, LINE_CHARS_MAX))?.slice(1).find(Boolean)

const unnamed = (end: string): string =>
  `this run does not name its ${end} region: keep its whole output, below a line such as "# from us-east"`

export function readPing(text: string, tables: Tables): void {
  tables.add(1, ['from', 'to', 'rtt'])
  const lines = text.split('\n')
  const targets = new Set(lines.map((line) => captured(BEGINS, line)))
  let named: string | undefined
  let from: string | undefined
  let to: string | undefined
  for (const [at, line] of lines.entries()) {
    const [host, region] = [captured(PROMPT, line), captured(FROM, line)]
    named = region ?? named
    // A prompt names a machine. Below a line that names the region, it counts only if that machine is pinged as a region too.
    from = host === undefined ? (region ?? from) : targets.has(host) ? host : (named ?? host)
    to = captured(BEGINS, line) ?? to ?? captured(STATISTICS, line)
    const average = captured(PING_AVERAGE, line)
    if (average === undefined) continue
    tables.add(at + 1, [
      from ?? tables.refuse(at + 1, unnamed('source')),
      to ?? tables.refuse(at + 1, unnamed('target')),
      average,
    ])
    to = undefined
  }
}

interface IperfRun {
  readonly start?: { connected?: { local_host?: string }[]; connecting_to?: { host?: string } }
  readonly end?: { streams?: { sender?: { mean_rtt?: number } }[] }
}

/** Reads runs of `iperf3 --json`, one after the other. Each stream is one sample of its path. */
export function readIperf(text: string, tables: Tables): void {
  tables.add(1, ['from', 'to', 'rtt_us'])
  let from: string | undefined
  let line = 1
  for (const part of text.split(/^(?=[#{])/m)) {
    if (part.startsWith('{')) {
      for (const row of streamsOf(part, from, (what) => tables.refuse(line, what))) tables.add(line, row)
    } else from = captured(FROM, part) ?? from
    line += part.split('\n').length - 1
  }
}

function streamsOf(json: string, from: string | undefined, refuse: (what: string) => never): string[][] {
  try {
    const { start, end } = JSON.parse(json) as IperfRun
    const ends = [from ?? start?.connected?.[0]?.local_host, start?.connecting_to?.host]
    return (end?.streams ?? []).map(({ sender }) => [...ends, sender?.mean_rtt].map((cell) => `${cell ?? ''}`))
  } catch (error) {
    return refuse(`this is not the output of iperf3 --json: ${messageOf(error)}`)
  }
}
