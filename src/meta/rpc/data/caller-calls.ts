/** The calls that any authenticated client may make. */

import { StoreError } from '../../../model/errors.ts'
import type { HandlerDeps, MetaCalls } from '../deps.ts'

const unsupported = (): Promise<never> =>
  Promise.reject(new StoreError('INCOMPATIBLE_VERSION', 'this meta node does not support the call'))

export function createCallerCalls(_deps: HandlerDeps): Pick<MetaCalls, 'diskGenerations' | 'whoAmI'> {
  return { diskGenerations: unsupported, whoAmI: unsupported }
}
