/** Compares a member's state with that of another member, whose backup is read and not stored. */

import { StoreError } from '../../model/errors.ts'
import type { Admin } from '../../sdk/api/admin-types.ts'
import type { BackupDisk } from '../backups/disk.ts'
import { type BackupStart, readBackupStart } from '../backups/standing.ts'
import type { Differences } from './compare.ts'
import { piecesIn } from './replay.ts'
import type { ScratchState } from './scratch-state.ts'

export interface PeerComparison {
  readonly admin: Pick<Admin, 'backup'>
  readonly peer: { readonly id: string; readonly address: string }
  readonly state: ScratchState
  readonly sumInto: BackupDisk['sumInto']
  readonly signal: AbortSignal
  /** Takes `state` to the index of the other member's backup. Rejects if the journal does not get there. */
  readonly advance: (start: BackupStart) => Promise<void>
}

/** Rejects with UNAVAILABLE if that member sends no backup. */
export async function compareWithPeer(options: PeerComparison): Promise<Differences> {
  const { admin, peer, state, sumInto, signal, advance } = options
  const missing = (): StoreError => new StoreError('UNAVAILABLE', `meta node ${peer.id} has sent no backup`)
  let differences: Differences | undefined
  const take = async (bytes: AsyncIterable<Uint8Array>): Promise<void> => {
    const stream = bytes[Symbol.asyncIterator]()
    // The start has the digest. It is a few megabytes, and is kept for the comparison.
    const early: Uint8Array[] = []
    async function* rest(onBytes?: (some: Uint8Array) => void): AsyncGenerator<Uint8Array> {
      for (let next = await stream.next(); next.done !== true; next = await stream.next()) {
        onBytes?.(next.value)
        yield next.value
      }
    }
    async function* whole(): AsyncGenerator<Uint8Array> {
      yield* early.splice(0)
      yield* rest()
    }
    const start = await readBackupStart(
      rest((some) => early.push(some.slice())),
      sumInto,
    )
    if (start?.node !== peer.id) throw missing()
    await advance(start)
    differences = await state.compare(piecesIn(whole(), sumInto, state.pause))
  }
  await admin.backup(take, { from: peer.address, isRecorded: false, signal })
  if (differences === undefined) throw missing()
  return differences
}
