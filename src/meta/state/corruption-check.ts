/**
 * Looks for bytes of the state that changed on disk: the newest gigabyte before a node opens it, so that a start takes seconds whatever its
 * size, and then all of it, file by file, while it runs.
 *
 * Why: LevelDB verifies no checksum when it reads, and merges what is damaged into new tables with good ones. The digests
 * that replicas compare cover what is written, so a record that is only read could be wrong for ever. A node that finds damage
 * stops, as one whose state differs from the others' does: it must neither answer from it nor apply over it.
 */

import { fromUtf8, utf8 } from '../../base/bytes.ts'
import { StoreError } from '../../model/errors.ts'
import type { Clock, Timer } from '../../ports/clock.ts'
import type { KvFactory, KvMended } from '../../ports/kv.ts'
import { lostAdvice } from '../wal/format.ts'
import type { MetaStores } from '../common/types.ts'

/** Between two files: about 2 MB a second are read. */
const fileMs = 1000
/** Between two passes. */
const restMs = 600_000

/** Files, of 2 MB each, that are looked at before a start. */
const startFilesMax = 512

/** Names the store that was found damaged while a node ran: by now a merge may have given the damage good sums. */
const markFile = 'state-rot'

/** There from before records are given up until a recovery has begun: other members have them, so this one must not go on beside them. */
export const mendedFile = 'state-mended'

/** Notes what was found, so that no later start opens the store. */
export async function markRot({ files }: MetaStores, name: string, error: StoreError): Promise<void> {
  await files.write(markFile, utf8(`${name}\n${error.message}\n`))
}

/** Throws CORRUPT when the closed store is damaged in its newest files, or was found damaged before. */
export async function refuseRot({ files: small, kv }: MetaStores, name: string): Promise<void> {
  const mark = await small.read(markFile)
  const [marked, reason = ''] = (mark === undefined ? '' : (fromUtf8(mark) ?? '')).split('\n')
  if (marked === name) throw new StoreError('CORRUPT', reason)
  let files = 0
  for await (const damage of kv.rot?.(name, false) ?? []) {
    if (damage !== undefined) throw rotten(damage)
    if (++files === startFilesMax) return
  }
}

/**
 * Makes a closed store that is damaged one that opens, without the records that cannot be read; `dry` only looks. For a cluster that has
 * no other copy. Throws CORRUPT when the record of what was applied may be an old one: entries would be carried out twice.
 */
export async function mendState({ files, kv }: MetaStores, name: string, dry: boolean): Promise<KvMended> {
  await kv.probeLock?.(name)
  const found = await kv.mend?.(name, true)
  if (found === undefined)
    throw new StoreError('CONDITION_FAILED', 'mend the metadata state: this kind of store cannot be')
  if (found.firstLost) {
    const reason = `what says how far the metadata state goes is lost (${found.lost.join('; ')}): restore a backup`
    throw new StoreError('CORRUPT', `mend the metadata state: ${reason}`)
  }
  if (!dry && (found.lost.length > 0 || (await files.read(markFile)) !== undefined))
    await files.write(mendedFile, utf8(name))
  const mended = dry ? found : ((await kv.mend?.(name, false)) ?? found)
  const mark = await files.read(markFile)
  if (mark === undefined) return mended
  if (!dry) await files.remove(markFile)
  const [, reason = ''] = (fromUtf8(mark) ?? '').split('\n')
  const seen = `seen while the node ran, and perhaps merged with sound records since: ${reason.split(': remove this')[0]}`
  return { ...mended, lost: [...mended.lost, seen] }
}

/** Looks through an open store again and again, until it is stopped or has found something. */
export class RotWatch {
  readonly #kv: KvFactory
  readonly #name: string
  readonly #clock: Pick<Clock, 'after'>
  readonly #found: (error: StoreError) => void
  #pass: AsyncIterator<string | undefined> | undefined
  #timer: Timer | undefined
  #stopped = false

  constructor(kv: KvFactory, name: string, clock: Pick<Clock, 'after'>, found: (error: StoreError) => void) {
    this.#kv = kv
    this.#name = name
    this.#clock = clock
    this.#found = found
    if (kv.rot !== undefined) this.#rest(fileMs)
  }

  stop(): void {
    this.#stopped = true
    this.#timer?.cancel()
  }

  #rest(delayMs: number): void {
    if (this.#stopped) return
    this.#timer = this.#clock.after(delayMs, () => {
      this.#pass ??= this.#kv.rot?.(this.#name, true)[Symbol.asyncIterator]()
      this.#pass?.next().then(
        ({ done, value }) => this.#looked(done === true, value),
        // What cannot be read now, for lack of file handles perhaps, is looked at in the next pass.
        () => this.#looked(true, undefined),
      )
    })
  }

  #looked(over: boolean, damage: string | undefined): void {
    if (over) this.#pass = undefined
    if (damage === undefined) this.#rest(over ? restMs : fileMs)
    else if (!this.#stopped) this.#found(rotten(damage))
  }
}

function rotten(damage: string): StoreError {
  return new StoreError('CORRUPT', `the metadata state changed on disk: ${damage}${lostAdvice}`)
}
