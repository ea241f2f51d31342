import { fork } from 'node:child_process'
import { join } from 'node:path'
import { fileURLToPath } from 'node:url'
import { BACKUP_SECRETS_FOLDER } from '@meridian/deploy'
import type { BackupTask, BackupTaskResults, RunBackupTask } from '@meridian/region-server'
import { MeridianError, messageOf } from '@meridian/topology'
import type { TaskMessage, TaskOrder } from './messages.ts'
import { placeEnvironment } from './place-secrets.ts'

const PROGRAM = fileURLToPath(new URL('./main.ts', import.meta.url))
/** Each is a process, and callers can ask for any number. */
const PROBES_MAX = 2

/**
 * Runs each task in a process of its own. A backup of a large map computes for seconds without a pause, and needs much memory:
 * in the server, that would cost the region its lease. So the server never loads the S3 client either.
 */
export function forkBackupTasks(cluster: Omit<TaskOrder, 'task' | 'keyFile'>): RunBackupTask {
  let probes = 0
  return async <Task extends BackupTask>(task: Task, onProgress: Parameters<RunBackupTask>[1], signal: AbortSignal) => {
    const folder = process.env['MERIDIAN_BACKUP_SECRETS'] || BACKUP_SECRETS_FOLDER
    const { name, encrypted } = task.place
    const env = await placeEnvironment(folder, name, process.env)
    const weight = task.kind === 'probe' || task.kind === 'contents' ? 1 : 0
    if (probes + weight > PROBES_MAX)
      throw new MeridianError('OVERLOADED', 'other calls are reading a place; try again')
    probes += weight
    try {
      const order = { ...cluster, task, keyFile: encrypted ? join(folder, `${name}.key`) : undefined }
      // The process answers each kind of task with the result of that kind.
      return (await resultOf(order, env, onProgress, signal)) as BackupTaskResults[Task['kind']]
    } finally {
      probes -= weight
    }
  }
}

/** Ends only when the process is gone. */
async function resultOf(
  order: TaskOrder,
  env: NodeJS.ProcessEnv,
  onProgress: Parameters<RunBackupTask>[1],
  signal: AbortSignal,
): Promise<BackupTaskResults[BackupTask['kind']]> {
  signal.throwIfAborted()
  const child = fork(PROGRAM, { env, execArgv: [], stdio: ['ignore', 'ignore', 'inherit', 'ipc'] })
  const kill = (): void => void child.kill('SIGKILL')
  signal.addEventListener('abort', kill)
  let last: TaskMessage | undefined
  const how = await new Promise<string>((resolve) => {
    child.on('message', (message: TaskMessage) => {
      if (message.kind === 'progress') return onProgress(message.phase, message.note)
      last = message
      kill()
    })
    child.on('error', (error) => {
      kill()
      resolve(messageOf(error))
    })
    child.on('exit', (code, ended) => resolve(ended ?? `exit code ${code}`))
    if (child.connected) child.send(order)
  })
  signal.removeEventListener('abort', kill)
  signal.throwIfAborted()
  if (last?.kind === 'result') return last.result
  if (last?.kind === 'error') throw new MeridianError(last.code, last.message)
  throw new MeridianError(
    'UNAVAILABLE',
    `the process of the backup ended (${how}): see the log of the server, and its memory`,
  )
}
