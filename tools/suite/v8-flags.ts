/**
 * V8 flags for the processes that run tests and simulations. V8's defaults suit a server with idle cores. These processes
 * run much code for a short time, and allocate many large buffers, while other parts wait for a core. With the defaults, the
 * optimizing compiler and the garbage collector take about two fifths of their CPU time.
 *
 * The nodes and commands that a test starts do not get these flags.
 */

const collector = [
  '--min-semi-space-size=32',
  '--max-semi-space-size=32',
  '--initial-old-space-size=400',
  '--single-threaded-gc',
]
/** Optimizes only what stays hot. Node 24 has a cheap mid-tier compiler instead. */
const tierUpByMajor: Readonly<Record<number, string>> = {
  20: '--interrupt-budget=500000',
  22: '--invocation-count-for-turbofan=12000',
}
const tierUp = tierUpByMajor[Number.parseInt(process.versions.node, 10)]

/** fast-check needs the iterator helpers, which Node 20 has only behind a flag. */
export const languageFlags: readonly string[] = process.version.startsWith('v20.') ? ['--harmony-iterator-helpers'] : []

/** Tests put fakes, simulated ports and drivers behind one call site, so it sees more shapes than V8's default of four. */
export const compilerFlags: readonly string[] = ['--max-valid-polymorphic-map-count=10', ...(tierUp ? [tierUp] : [])]

export const v8Flags: readonly string[] = [...collector, ...compilerFlags]
