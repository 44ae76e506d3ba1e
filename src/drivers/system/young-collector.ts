/** Collects V8's young generation on demand, without the flag `--expose-gc` at the start. */

import { setFlagsFromString } from 'node:v8'
import { runInNewContext } from 'node:vm'

let gc: ((options: { readonly type: 'minor' }) => void) | undefined

/** The first call creates a context. It leaves no flag set, because V8 rejects a code cache made with other flags. */
export function youngCollector(): () => void {
  if (gc === undefined) {
    setFlagsFromString('--expose-gc')
    gc = runInNewContext('gc') as typeof gc
    setFlagsFromString('--no-expose-gc')
  }
  return () => gc?.({ type: 'minor' })
}
