/** What the archiver and the process of a rehearsal send each other. */

import type { OnProgress } from '../../../archive/rehearse/types.ts'
import type { Point } from '../../../archive/types.ts'
import type { ArchiveAccess } from '../../../model/archive/spec.ts'

export interface TrialRequest {
  readonly access: ArchiveAccess
  readonly masterKeys: readonly Uint8Array[]
  readonly point: Point
  readonly sampleBytes: number
}

export type TrialEvent =
  | { readonly kind: 'progress'; readonly count: Parameters<OnProgress>[0] }
  | { readonly kind: 'damage'; readonly name: string }
