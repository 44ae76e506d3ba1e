/** What the archiver and the process of a rehearsal send each other. Keys travel only here, and reach no file. */

import type { OnProgress, TrialResult } from '../../../archive/rehearse/types.ts'
import type { Point } from '../../../archive/types.ts'
import type { ArchiveAccess } from '../../../model/archive/spec.ts'
import type { ErrorCode } from '../../../model/errors.ts'

export interface TrialRequest {
  readonly access: ArchiveAccess
  readonly masterKeys: readonly Uint8Array[]
  readonly point: Point
  readonly sampleBytes: number
}

export type TrialMessage =
  | { readonly kind: 'progress'; readonly count: Parameters<OnProgress>[0] }
  | { readonly kind: 'damage'; readonly name: string }
  | { readonly kind: 'passed'; readonly result: TrialResult }
  | { readonly kind: 'failed'; readonly code: ErrorCode; readonly message: string; readonly detail: string }
