/**
 * Creates, copies and deletes volumes. Each takes several commits, so the head's state marks the volume as incomplete
 * before the first and until the last. The client that does the work is the volume's writer, and is fenced like any other.
 */

import { volumeKeys } from '../../core/volume/keys.ts'
import { activeHolds, type Head, holdMs, volumeFormat } from '../../core/volume/records.ts'
import { StoreError } from '../../model/errors.ts'
import type { CreateVolumeOptions } from '../api/volume-types.ts'
import { Scope } from '../call/scope.ts'
import { attachedError, checkListing, checkUnchanged, load, watchWriter } from './attach.ts'
import type { EngineEnv } from './engine/state.ts'
import { changesMax, Fence, type FencedCommit } from './fence.ts'
import {
  changeHead,
  checkReady,
  createRecords,
  findRecords,
  hasCode,
  listData,
  randomToken,
  readRecords,
  type VolumeRecords,
} from './heads.ts'
import { noRetry } from './outages.ts'
import { replaceUnreadable } from './unreadable.ts'

/** Keeps the head small. A copy whose hold is dropped starts again if it must. */
const holdsMax = 16
const copyAttempts = 3
/** The time for undoing a failed or cancelled operation. */
const cleanupMs = 10_000

type Settings = Pick<Head, 'size' | 'regionBytes' | 'replicas' | 'write' | 'readOnly' | 'source'> & {
  /** Only for an expiring snapshot. */
  readonly expiring?: (Pick<Head, 'keepMs' | 'schedule'> & { readonly freesSpace: boolean }) | undefined
}

export function newHead(env: EngineEnv, settings: Settings, state: Head['state']): Head {
  const { size, regionBytes, replicas, write, readOnly, source, expiring } = settings
  const identity = { format: volumeFormat, id: randomToken(env), createdMs: env.clock.wallMs() }
  const use = { state, writer: randomToken(env), attachment: null, holds: [] }
  const expiry = expiring && { keepMs: expiring.keepMs, schedule: expiring.schedule }
  return { ...identity, size, regionBytes, replicas, write, readOnly, source, ...use, ...expiry }
}

/** Runs `work` even if the caller has cancelled, and ignores its failure. */
export async function cleanUp({ clock }: EngineEnv, work: (signal: AbortSignal) => Promise<unknown>): Promise<void> {
  const scope = new Scope(clock, { timeoutMs: cleanupMs }, 'clean up')
  await work(scope.signal).catch(() => undefined)
  scope.close()
}

/** Makes fenced commits of up to `changesMax` items each. */
export async function commitInBatches<T>(
  env: EngineEnv,
  { records, token, signal }: { readonly records: VolumeRecords; readonly token: string; readonly signal: AbortSignal },
  items: readonly T[],
  commitOf: (batch: T[]) => FencedCommit | Promise<FencedCommit>,
): Promise<void> {
  const scope = new Scope(env.clock, { signal }, `volume ${records.name}`)
  try {
    const fence = new Fence(env, records, token, scope, noRetry)
    for (let at = 0; at < items.length; at += changesMax) {
      await fence.commit(await commitOf(items.slice(at, at + changesMax)))
    }
  } finally {
    scope.close()
  }
}

/** Creates a volume that becomes ready after `fill`, with the changes to the head that `fill` returns. */
async function build(
  env: EngineEnv,
  name: string,
  settings: Settings,
  signal: AbortSignal,
  fill: (records: VolumeRecords, token: string) => Promise<Partial<Head>>,
): Promise<VolumeRecords> {
  const head = newHead(env, settings, 'creating')
  const checkOwn = (now: VolumeRecords): void => {
    if (now.head.writer !== head.writer) throw new StoreError('FENCED', `volume ${name} was deleted meanwhile`)
  }
  await createRecords(env, name, head, signal, settings.expiring?.freesSpace)
  try {
    const changes = await fill(await readRecords(env, name, signal), head.writer)
    return await changeHead(env, name, signal, (now) => {
      checkOwn(now)
      return { ...changes, state: 'ready' }
    })
  } catch (error) {
    await cleanUp(env, (later) => remove(env, name, later, checkOwn))
    throw error
  }
}

export async function createVolume(
  env: EngineEnv,
  name: string,
  { fill, ...chosen }: Pick<Head, 'size' | 'replicas' | 'write'> & Pick<CreateVolumeOptions, 'fill'>,
  signal: AbortSignal,
): Promise<VolumeRecords> {
  const settings = { ...chosen, regionBytes: env.tuning.regionBytes, readOnly: false, source: null }
  if (fill === undefined) {
    await createRecords(env, name, newHead(env, settings, 'ready'), signal)
    return readRecords(env, name, signal)
  }
  return build(env, name, settings, signal, async (records, token) => {
    const volume = await load(env, records, { mode: 'write-back', token }, signal)
    try {
      await fill(volume)
    } catch (error) {
      // The aborted signal skips the flush.
      await volume.close({ signal: AbortSignal.abort() }).catch(() => undefined)
      throw error
    }
    await volume.close({ signal })
    return {}
  })
}

/** Asks the writer of a volume to delete nothing for a while. Writes continue. */
class DeleteHold {
  readonly #env: EngineEnv
  readonly #source: VolumeRecords
  readonly #id: string
  #renewedMs = Number.NEGATIVE_INFINITY

  constructor(env: EngineEnv, source: VolumeRecords) {
    this.#env = env
    this.#source = source
    this.#id = randomToken(env)
  }

  async renew(signal: AbortSignal): Promise<void> {
    const { clock } = this.#env
    if (clock.monotonicMs() - this.#renewedMs < holdMs / 3) return
    this.#renewedMs = clock.monotonicMs()
    await this.#set(signal, [{ id: this.#id, untilMs: clock.wallMs() + holdMs }])
  }

  release(): Promise<void> {
    return cleanUp(this.#env, (signal) => this.#set(signal, []))
  }

  async #set(signal: AbortSignal, own: Head['holds']): Promise<void> {
    // A snapshot has no writer.
    if (this.#source.head.readOnly) return
    await changeHead(this.#env, this.#source.name, signal, ({ head }) => {
      const others = activeHolds(head, this.#env.clock.wallMs()).filter(({ id }) => id !== this.#id)
      return { holds: [...others, ...own].slice(-holdsMax) }
    })
  }
}

/** Makes a snapshot or a clone. It copies one listing by reference, so it is the state after one commit of the source. */
export async function copyVolume(
  env: EngineEnv,
  {
    from,
    name,
    readOnly,
    expiring,
  }: Pick<Settings, 'readOnly' | 'expiring'> & { readonly from: string; readonly name: string },
  signal: AbortSignal,
): Promise<VolumeRecords> {
  for (let attempt = 1; ; attempt++) {
    const source = await readRecords(env, from, signal)
    checkReady(source)
    try {
      const settings = { ...source.head, readOnly, source: from, expiring }
      return await build(env, name, settings, signal, async (records, token) => {
        const hold = new DeleteHold(env, source)
        try {
          await hold.renew(signal)
          const before = await readRecords(env, from, signal)
          const listing = await listData(env, from, signal)
          const after = await checkUnchanged(env, source, signal)
          // The count of a source that commits meanwhile cannot be compared. It was checked when its writer attached.
          if (after.fence.commits === before.fence.commits) checkListing(after, listing)
          await commitInBatches(env, { records, token, signal }, listing, async (batch) => {
            await hold.renew(signal)
            const copies = batch.map(({ key, size }) => ({ key: volumeKeys.moved(key, from, name), size, from: key }))
            return { copies, freesSpace: expiring?.freesSpace === true }
          })
          return { size: after.head.size }
        } finally {
          await hold.release()
        }
      })
    } catch (error) {
      // An object of the source is gone, because the hold has lapsed or the source was deleted.
      if (!hasCode(error, 'NOT_FOUND') || attempt === copyAttempts) throw error
    }
  }
}

/**
 * The first step of a deletion is a put, after which the volume is unusable. So the right to delete is tested before it,
 * with deletes whose condition cannot hold.
 */
export async function checkMayDelete({ objects }: EngineEnv, name: string, signal: AbortSignal): Promise<void> {
  const keys = [volumeKeys.head(name), volumeKeys.fence(name), `${volumeKeys.dataPrefix(name)}log`]
  try {
    await objects.commit(
      keys.map((key) => ({ kind: 'delete', key, ifVersion: Number.MAX_SAFE_INTEGER })),
      { signal },
    )
  } catch (error) {
    if (!hasCode(error, 'CONDITION_FAILED') && !hasCode(error, 'NOT_FOUND')) throw error
  }
}

/** Throws if the volume must not be deleted. `check` repeats that test on later records. */
export async function prepareDeletion(
  env: EngineEnv,
  name: string,
  force: boolean,
  signal: AbortSignal,
): Promise<{ readonly found: VolumeRecords; readonly check: (now: VolumeRecords) => void }> {
  await checkMayDelete(env, name, signal)
  const settings = { size: 1, regionBytes: 1, replicas: 1, write: 'one', readOnly: true, source: null } as const
  await replaceUnreadable(env, { name, head: newHead(env, settings, 'deleting'), force }, signal)
  const mayReplace = force ? () => true : await watchWriter(env, await readRecords(env, name, signal), signal)
  const check = (now: VolumeRecords): void => {
    const { head } = now
    if (head.attachment === null || mayReplace(now)) return
    throw attachedError(name, head.attachment, 'detach it there, or force the deletion (--force)')
  }
  const found = await readRecords(env, name, signal)
  check(found)
  return { found, check }
}

/** `check` throws if the volume must not be deleted. `keptAs` names the snapshot that keeps it. */
export async function remove(
  env: EngineEnv,
  name: string,
  signal: AbortSignal,
  check: (records: VolumeRecords) => void,
  keptAs?: string,
): Promise<void> {
  const token = randomToken(env)
  const records = await changeHead(env, name, signal, (now) => {
    check(now)
    return { state: 'deleting', writer: token, attachment: null, rollback: undefined, ...(keptAs && { keptAs }) }
  })
  const listing = await listData(env, name, signal)
  await commitInBatches(env, { records, token, signal }, listing, (deletes) => ({ deletes }))
  for (;;) {
    const now = await findRecords(env, name, signal)
    if (now?.head.id !== records.head.id) return
    const head = { kind: 'delete', key: volumeKeys.head(name), ifVersion: now.headVersion } as const
    try {
      return await env.objects.commit([head, { kind: 'delete', key: volumeKeys.fence(name) }], { signal })
    } catch (error) {
      if (!hasCode(error, 'CONDITION_FAILED')) throw error
    }
  }
}
