import { setFlagsFromString } from 'node:v8'

/**
 * By default, V8 collects the whole heap after each 64 MB of buffers, and stops the thread to get done sooner. A server with 10,000
 * nodes then stood for 200 ms every 12 s. With this flag, buffers count as the objects of the heap do.
 */
export function countBuffersAsHeap(): void {
  setFlagsFromString('--external-memory-accounted-in-global-limit')
}
