/** `node main.ts ROLE`: what a container of the Helm chart runs. Becomes the process that the pod's keeper has planned. */
import { readFileSync } from 'node:fs'
import { startFile } from '../pod/paths.ts'
import type { Start } from '../pod/paths.ts'

const { command, args, env } = JSON.parse(readFileSync(startFile(process.argv[2] ?? ''), 'utf8')) as Start
process.execve?.(command, [command, ...args], { ...process.env, ...env })
