/**
 * `node main.ts FOLDER NATS ARGUMENT...`: what systemd, Compose and Kubernetes run for NATS with TLS. Runs the program NATS, and
 * tells it when FOLDER has a new certificate, as `region up` does.
 */
import { spawn } from 'node:child_process'
import { onNewCertificate } from '../nats-reload.ts'

const [folder = '', program = 'nats-server', ...args] = process.argv.slice(2)
await onNewCertificate(folder, () => void nats.kill('SIGHUP'))
const nats = spawn(program, args, { stdio: 'inherit' })
for (const signal of ['SIGTERM', 'SIGINT', 'SIGHUP'] as const) process.on(signal, () => nats.kill(signal))
nats.once('exit', (code) => process.exit(code ?? 1))
