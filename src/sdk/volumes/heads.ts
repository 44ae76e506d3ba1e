/** Reads and changes the records of a volume, and checks listings against them. */

import { toHex } from '../../base/bytes.ts'
import { parseDate } from '../../core/auth/dates.ts'
import { volumeKeys } from '../../core/volume/keys.ts'
import { emptyFence, type FenceRecord, type Head, parseFence, parseHead } from '../../core/volume/records.ts'
import { isStoreError, StoreError } from '../../model/errors.ts'
import { parseExpiringName } from '../../model/volumes.ts'
import type { VolumeEntry } from '../api/volume-types.ts'
import type { DataObject, VolumeEnv } from './object-port.ts'

export interface VolumeRecords {
  readonly name: string
  readonly head: Head
  readonly headVersion: number
  readonly fence: FenceRecord
  readonly fenceVersion: number
  readonly changedMs: number
}

export function randomToken({ entropy }: VolumeEnv): string {
  return toHex(entropy.bytes(8))
}

export function hasCode(error: unknown, code: StoreError['code']): error is StoreError {
  return isStoreError(error) && error.code === code
}

/** Undefined if the volume does not exist. `loneVersion` is that of a record which an earlier try found without the other. */
export async function findRecords(
  env: VolumeEnv,
  name: string,
  signal: AbortSignal,
  loneVersion?: number,
): Promise<VolumeRecords | undefined> {
  // The fence comes first. If the head changes in between, the fence's version is stale, and a commit with it fails.
  const fence = await env.objects.record(volumeKeys.fence(name), signal)
  const head = await env.objects.record(volumeKeys.head(name), signal)
  if (fence === undefined || head === undefined) {
    const lone = fence ?? head
    if (lone === undefined) return undefined
    // The volume may have been created or deleted between the two reads.
    if (lone.version !== loneVersion) return findRecords(env, name, signal, lone.version)
    const key = fence === undefined ? volumeKeys.fence(name) : volumeKeys.head(name)
    throw new StoreError('CORRUPT', `volume record ${key} is missing: remove the volume`)
  }
  return {
    name,
    head: parseHead(volumeKeys.head(name), head.text),
    headVersion: head.version,
    fence: parseFence(volumeKeys.fence(name), fence.text),
    fenceVersion: fence.version,
    changedMs: fence.modifiedMs,
  }
}

export async function readRecords(env: VolumeEnv, name: string, signal: AbortSignal): Promise<VolumeRecords> {
  const records = await findRecords(env, name, signal)
  if (records !== undefined) return records
  throw new StoreError('NOT_FOUND', `volume ${name} does not exist: see \`holdfast volume ls\``)
}

export function checkReady({ name, head }: VolumeRecords): void {
  if (head.state === 'ready') return
  if (head.state === 'creating' && head.rollback) {
    const advice = `wait, or if that was interrupted, run "holdfast volume rollback ${head.rollback.to}"`
    throw new StoreError('CONDITION_FAILED', `volume ${name} is being rolled back: ${advice}`)
  }
  const doing = head.state === 'creating' ? 'created' : 'deleted'
  throw new StoreError(
    'CONDITION_FAILED',
    `volume ${name} is being ${doing}: wait, or delete it if that was interrupted`,
  )
}

/** Rejects with ALREADY_EXISTS. */
export async function createRecords(
  env: VolumeEnv,
  name: string,
  head: Head,
  signal: AbortSignal,
  freesSpace = false,
): Promise<void> {
  try {
    await env.objects.commit(
      [
        { kind: 'record', key: volumeKeys.head(name), text: JSON.stringify(head), ifVersion: 'absent' },
        { kind: 'record', key: volumeKeys.fence(name), text: JSON.stringify(emptyFence), ifVersion: 'absent' },
      ],
      { signal, freesSpace },
    )
  } catch (error) {
    if (!hasCode(error, 'CONDITION_FAILED')) throw error
    throw new StoreError('ALREADY_EXISTS', `volume ${name} exists: use it, or choose another name`)
  }
}

/**
 * Applies `change` to the head, and returns the records from after the change. `change` may throw, and returns undefined
 * to change nothing. The fence gets a new version in the same commit, so the writer reads the head before it commits again.
 */
export async function changeHead(
  env: VolumeEnv,
  name: string,
  signal: AbortSignal,
  change: (records: VolumeRecords) => Partial<Head> | undefined,
): Promise<VolumeRecords> {
  const fence = volumeKeys.fence(name)
  for (;;) {
    const records = await readRecords(env, name, signal)
    const changed = change(records)
    if (changed === undefined) return records
    const text = JSON.stringify({ ...records.head, ...changed })
    try {
      await env.objects.commit(
        [
          { kind: 'record', key: volumeKeys.head(name), text, ifVersion: records.headVersion },
          { kind: 'copy', key: fence, from: fence },
        ],
        { signal },
      )
      return await readRecords(env, name, signal)
    } catch (error) {
      if (!hasCode(error, 'CONDITION_FAILED')) throw error
    }
  }
}

/** The layers and log records at one instant. */
export async function listData({ objects }: VolumeEnv, name: string, signal: AbortSignal): Promise<DataObject[]> {
  for (let attempt = 1; ; attempt++) {
    try {
      return await objects.list(volumeKeys.dataPrefix(name), signal)
    } catch (error) {
      if (!hasCode(error, 'CHANGED') || attempt === 3) throw error
    }
  }
}

function historyOf(name: string, head: Head): Pick<VolumeEntry, 'expiry' | 'schedule' | 'rollingBackTo'> {
  const { keepMs = 0, schedule, rollback, state } = head
  const expiring = parseExpiringName(name)
  if (expiring !== undefined)
    return { expiry: { kind: expiring.kind, untilMs: (parseDate(expiring.time) || 0) + keepMs } }
  return {
    ...(schedule && { schedule: { everyMs: schedule.everyMs, keepMs: schedule.keepMs } }),
    ...(state === 'creating' && rollback && { rollingBackTo: rollback.to }),
  }
}

export function entryOf({ name, head, fence, changedMs }: VolumeRecords): VolumeEntry {
  const { size, state, readOnly, createdMs, replicas, write, source, attachment } = head
  return {
    name,
    size,
    state,
    readOnly,
    createdMs,
    replicas,
    write,
    source,
    storedBytes: fence.bytes,
    objects: fence.objects,
    ...historyOf(name, head),
    attachment: attachment && {
      client: attachment.client,
      mode: attachment.mode,
      sinceMs: attachment.sinceMs,
      seenMs: changedMs,
      ...(attachment.session && {
        session: {
          id: attachment.session.id,
          machine: attachment.session.machine,
          commits: fence.commits,
          standby: attachment.standby?.machine ?? null,
        },
      }),
    },
  }
}
