/** One thing that a takeover resumes. */

import { StoreError } from '../../model/errors.ts'
import type { Operator } from '../archive/admin/operator.ts'
import type { TakeoverOptions, TakeoverStep } from './types.ts'

export type Takeover = Operator & Pick<TakeoverOptions, 'credentials' | 'force'>

export interface Step extends Omit<TakeoverStep, 'state'> {
  /** Changes nothing. Rejects if the step has to be left. */
  readonly check?: () => Promise<void>
  readonly run: () => Promise<unknown>
}

export function leave(reason: string): never {
  throw new StoreError('CONDITION_FAILED', reason)
}
