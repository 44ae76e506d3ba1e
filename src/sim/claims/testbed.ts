/** What the judge needs from a simulated or real cluster. A claim is not tested where its loss is missing. */

import type { Store } from '../../sdk/api/types.ts'
import type { Facts } from '../archive/model.ts'

/** Runs the advised commands that end a loss. Rejects if one is refused. */
export type Repair = () => Promise<void>

/** Worst first, as an operator tries them who finds further disks. */
export const exportSources = [
  'an old journal',
  'a damaged journal',
  'one machine',
  'all but one machine',
  'all disks',
] as const
export type ExportSource = (typeof exportSources)[number]

/** The machines whose disks a source has. `chosen` is the one that is left or, for `all but one machine`, lost. */
export function machinesIn<T>(source: ExportSource, all: readonly T[], chosen: T): readonly T[] {
  if (source === 'all disks') return all
  return source === 'all but one machine' ? all.filter((one) => one !== chosen) : [chosen]
}

/** A copy of a journal file for `a damaged journal`. */
export function withDamagedMiddle(bytes: Uint8Array): Uint8Array {
  const middle = bytes.length >> 1
  return Uint8Array.from(bytes).fill(0xaa, middle, middle + 64)
}

export interface ExportNames {
  readonly bucket: string
  readonly volume: string
}

export interface ExportRun {
  /** Undefined if it exits with 0. */
  readonly failure: string | undefined
  /** `contentTypeOf` the file of each key. */
  readonly files: Facts
  /** Of the volume. */
  readonly image?: Uint8Array | undefined
}

export interface Testbed {
  readonly store: Store
  /** Other programs write meanwhile, and may need the space of undo. */
  readonly hasOtherWriters: boolean
  /** The longest time that passes between a loss and the operator's first command. */
  readonly delayMaxMs: number
  nowMs(): number
  sleep(delayMs: number): Promise<void>
  /** `holdfast revert`. Resolves to the error with which it exits, if any. */
  revert(bucket: string, prefix: string, atMs: number): Promise<string | undefined>
  /** Chooses among the data disks that work. */
  loseDisks?(count: number): Promise<Repair>
  /** Chooses among the machines that run. */
  loseMachines?(count: number): Promise<Repair>
  /** Resolves when the cluster serves again. */
  loseAndRestoreMetadata?(): Promise<void>
  /** Restores the newest point of the archive on an empty machine. Rejects if the restore fails. */
  withRestoredSite?<T>(use: (store: Store) => Promise<T>): Promise<T>
  /** It may repeat an earlier export into the same directory. */
  exportDisks?(names: ExportNames, source: ExportSource): Promise<ExportRun>
}
