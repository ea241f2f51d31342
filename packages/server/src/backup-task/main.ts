import { constants, getPriority, setPriority } from 'node:os'
import { isMeridianError, messageOf } from '@meridian/topology'
import { doTask } from './do-task.ts'
import type { TaskMessage, TaskOrder } from './messages.ts'
import { withoutSecrets } from './place-secrets.ts'

// The process of one backup task. Its server sends the order, and ends the process when it has the answer.

function tell(message: TaskMessage): void {
  const hidden = (_: string, value: unknown): unknown =>
    typeof value === 'string' ? withoutSecrets(value, process.env) : value
  if (process.connected) process.send?.(JSON.parse(JSON.stringify(message, hidden)))
}

// Leases come first.
setPriority(Math.max(getPriority(), constants.priority.PRIORITY_BELOW_NORMAL))
// Another server makes this backup again.
process.once('disconnect', () => process.exit(1))
if (!process.connected) process.exit(1)
// A service manager sends it to the server too. If this process ended first, the job would fail instead of going on.
for (const signal of ['SIGTERM', 'SIGINT'] as const) process.on(signal, () => {})
process.once('message', (order: TaskOrder) => {
  doTask(order, (phase, note) => tell({ kind: 'progress', phase, note })).then(
    (result) => tell({ kind: 'result', result }),
    (error: unknown) =>
      tell({ kind: 'error', code: isMeridianError(error) ? error.code : 'INTERNAL', message: messageOf(error) }),
  )
})
