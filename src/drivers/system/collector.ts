/**
 * Runs V8's garbage collector on demand, without the flag `--expose-gc` at the start.
 *
 * No function leaves a flag set, because V8 rejects a code cache that was made with other flags.
 */

import { setFlagsFromString } from 'node:v8'
import { runInNewContext } from 'node:vm'

type Collect = (options?: { readonly type: 'minor' }) => void
let gc: Collect | undefined

/** All threads share the flags. If another one clears this flag too early, the next call tries again. */
function collector(): Collect | undefined {
  if (gc !== undefined) return gc
  setFlagsFromString('--expose-gc')
  gc = runInNewContext('globalThis.gc') as Collect | undefined
  setFlagsFromString('--no-expose-gc')
  return gc
}

export function collectYoung(): void {
  collector()?.({ type: 'minor' })
}

/** Only for a small heap: this would pause a meta leader for too long. */
export function collectAll(): void {
  collector()?.()
}

/** Starts an incremental collection of the whole heap. `flags` name further V8 flags to set meanwhile. */
export function startCollection(...flags: readonly string[]): void {
  // This comes first. With the flags below, the new context would start the marking, and `collect` would finish it.
  const collect = collector()
  const names = [...flags, 'stress-incremental-marking']
  setFlagsFromString(names.map((name) => `--${name}`).join(' '))
  collect?.({ type: 'minor' })
  setFlagsFromString(names.map((name) => `--no-${name}`).join(' '))
}
