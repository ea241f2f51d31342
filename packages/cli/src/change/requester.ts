import { hostname, userInfo } from 'node:os'

/** Who gives a command, as `USER@HOST`. A container may run as a user without a name. */
export function requester(): string {
  try {
    return `${userInfo().username}@${hostname()}`
  } catch {
    return hostname()
  }
}
