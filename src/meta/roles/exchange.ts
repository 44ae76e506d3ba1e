/** Exchanges a web identity token for a temporary key. */

import { StoreError } from '../../model/errors.ts'
import type { Caller } from '../rpc/callers.ts'
import type { HandlerDeps, MetaCalls } from '../rpc/deps.ts'

export function createExchange(
  _deps: HandlerDeps,
  _barrier: (caller: Caller) => Promise<void>,
): MetaCalls['exchangeToken'] {
  return () => Promise.reject(new StoreError('INCOMPATIBLE_VERSION', 'this meta node issues no temporary keys'))
}
