/** For people: `420 ns`, `3.1 µs`, `12 ms`. */
export function formatShortMs(ms: number): string {
  if (ms < 0.001) return `${Math.round(ms * 1e6)} ns`
  if (ms < 1) return `${(ms * 1000).toFixed(1)} µs`
  return `${ms.toFixed(1)} ms`
}
