/**
 * Scrubs the state's files: the newest ones before a start, then all of them in the background. The store verifies the older
 * ones as it uses them.
 *
 * LevelDB verifies no checksums on read, and compaction merges damaged records into new tables. State digests cover
 * only writes, so a record that is only read could stay wrong forever. A node that finds damage stops, because it must
 * neither serve nor apply on top of it.
 */

import { fromUtf8, utf8 } from '../../base/bytes.ts'
import { StoreError } from '../../model/errors.ts'
import type { Clock, Timer } from '../../ports/clock.ts'
import { type KvFactory, type KvRepairResult, tablesCheckedAtStart } from '../../ports/kv.ts'
import { type Task, taskOf, type Tasks } from '../../ports/tasks.ts'
import { lostAdvice, withoutLostAdvice } from '../wal/format.ts'
import type { MetaStores } from '../common/types.ts'

/** Pause between files, which gives about 2 MB/s. */
const fileMs = 1000
/** Pause between passes. */
const passIntervalMs = 600_000

/**
 * Has one byte for each start in a row that ended early and without a stop. A compaction that meets a damaged table can abort
 * the process, so all files are checked after a few of them.
 */
const shortRunsFile = 'state-starts'
const shortRunsMax = 3
const shortRunMs = 10_000

/** Marks a store found damaged at run time. A compaction may since have given the damage valid checksums. */
export const corruptionMarkFile = 'state-rot'

/** Exists from before records are dropped until recovery begins. It stops this node from rejoining diverged. */
export const repairedMarkerFile = 'state-mended'

/** Records the damage, so that no later start opens the store. */
export async function markCorrupt({ files }: MetaStores, name: string, error: StoreError): Promise<void> {
  await files.write(corruptionMarkFile, utf8(`${name}\n${error.message}\n`))
}

/** Throws CORRUPT when the closed store is damaged in its newest files, or was found damaged before. True if all were checked. */
export async function refuseCorruptState(
  { files: small, kv }: MetaStores,
  name: string,
  tablesMax: number = tablesCheckedAtStart,
): Promise<boolean> {
  const mark = await small.read(corruptionMarkFile)
  const [marked, reason = ''] = (mark === undefined ? '' : (fromUtf8(mark) ?? '')).split('\n')
  if (marked === name) throw new StoreError('CORRUPT', reason)
  let files = 0
  for await (const damage of kv.scanForCorruption?.(name, false) ?? []) {
    if (damage !== undefined) throw corruptionError(damage)
    // The first finding is that of the logs.
    if (files++ === tablesMax && ((await small.read(shortRunsFile))?.length ?? 0) < shortRunsMax) return false
  }
  return true
}

/** Counts this run as a short one until it has lasted, or until the returned function is called. A full disk stops no start. */
export async function countRun(
  { files }: MetaStores,
  clock: Pick<Clock, 'after'>,
  isChecked: boolean,
): Promise<() => Promise<void>> {
  const before = (await files.read(shortRunsFile))?.length
  if (isChecked && before === undefined) return async () => undefined
  await files.write(shortRunsFile, new Uint8Array(isChecked ? 0 : (before ?? 0) + 1)).catch(() => undefined)
  const end = (): Promise<void> => {
    timer.cancel()
    return files.remove(shortRunsFile).catch(() => undefined)
  }
  // oxlint-disable-next-line typescript/no-floating-promises -- nothing awaits this callback
  const timer = clock.after(shortRunMs, () => void end())
  return end
}

/**
 * Makes a damaged, closed store openable by dropping unreadable records; `dry` only reports. For the last copy of the
 * metadata. Throws CORRUPT if the applied record may be stale, because entries would be applied twice.
 */
export async function repairState({ files, kv }: MetaStores, name: string, dry: boolean): Promise<KvRepairResult> {
  await kv.probeLock?.(name)
  const found = await kv.repair?.(name, true)
  if (found === undefined)
    throw new StoreError('CONDITION_FAILED', 'repair the metadata state: this store does not support repair')
  if (found.firstLost) {
    const reason = `the record of the last applied entry is lost (${found.lost.join('; ')}): restore a backup`
    throw new StoreError('CORRUPT', `repair the metadata state: ${reason}`)
  }
  if (!dry && (found.lost.length > 0 || (await files.read(corruptionMarkFile)) !== undefined))
    await files.write(repairedMarkerFile, utf8(name))
  const repaired = dry ? found : ((await kv.repair?.(name, false)) ?? found)
  const mark = await files.read(corruptionMarkFile)
  if (mark === undefined) return repaired
  if (!dry) await files.remove(corruptionMarkFile)
  const [, reason = ''] = (fromUtf8(mark) ?? '').split('\n')
  const seen = `found while the node was running, and possibly compacted into intact files since: ${withoutLostAdvice(reason)}`
  return { ...repaired, lost: [...repaired.lost, seen] }
}

/** Scrubs an open store repeatedly, until it is stopped or finds damage. */
export class StateScrubber {
  readonly #kv: KvFactory
  readonly #name: string
  readonly #clock: Pick<Clock, 'after'>
  readonly #found: (error: StoreError) => void
  readonly #task: Task
  #pass: AsyncIterator<string | undefined> | undefined
  #timer: Timer | undefined
  #stopped = false

  constructor(
    kv: KvFactory,
    name: string,
    clock: Pick<Clock, 'after'>,
    found: (error: StoreError) => void,
    tasks?: Tasks,
  ) {
    this.#task = taskOf({ tasks }, 'scrub the metadata', { everyMs: passIntervalMs })
    this.#kv = kv
    this.#name = name
    this.#clock = clock
    this.#found = found
    if (kv.scanForCorruption !== undefined) this.#schedule(fileMs)
  }

  stop(): void {
    this.#stopped = true
    this.#task.close()
    this.#timer?.cancel()
  }

  #schedule(delayMs: number): void {
    if (this.#stopped) return
    this.#timer = this.#clock.after(delayMs, () => {
      this.#pass ??= this.#kv.scanForCorruption?.(this.#name, true)[Symbol.asyncIterator]()
      const pass = this.#pass
      if (pass === undefined) return
      this.#task
        .run(() => pass.next())
        .then(
          ({ done, value }) => this.#checked(done === true, value),
          // After a read error, such as too many open files, retry in the next pass.
          () => this.#checked(true, undefined),
        )
    })
  }

  #checked(over: boolean, damage: string | undefined): void {
    if (over) this.#pass = undefined
    if (damage === undefined) this.#schedule(over ? passIntervalMs : fileMs)
    else if (!this.#stopped) this.#found(corruptionError(damage))
  }
}

export function corruptionError(damage: string): StoreError {
  return new StoreError('CORRUPT', `the metadata state changed on disk: ${damage}${lostAdvice}`)
}
